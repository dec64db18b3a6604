// Chooses the view by the address.

import { render } from "preact";
import { link, useAddress } from "./address";
import { Overview } from "./overview";
import { ServiceView } from "./service";
import "./style.css";

function App() {
  const [address, select] = useAddress();
  return address.service ? (
    <ServiceView key={address.service} id={address.service} list={link({ ...address, service: "" })} />
  ) : (
    <Overview address={address} select={select} />
  );
}

render(<App />, document.body);
