// Chooses the view by the URL's fragment, which leaves the token in the query alone.

import { render } from "preact";
import { useEffect, useState } from "preact/hooks";
import { ALL_SERVICES, Overview } from "./overview";
import { ServiceView } from "./service";
import "./style.css";

function selectedService(): string | null {
  return new URLSearchParams(location.hash.slice(1)).get("service");
}

function App() {
  const [service, setService] = useState(selectedService);
  // Kept here, so that it is still there after a look at one service.
  const [selection, setSelection] = useState(ALL_SERVICES);
  useEffect(() => {
    const navigate = () => {
      setService(selectedService());
      scrollTo(0, 0);
    };
    addEventListener("hashchange", navigate);
    return () => removeEventListener("hashchange", navigate);
  }, []);
  return service ? (
    <ServiceView key={service} id={service} />
  ) : (
    <Overview selection={selection} select={setSelection} />
  );
}

render(<App />, document.body);
