//! A relay that parses nothing: what any proxy pays for its two sockets.

use crate::poller::Poller;
use crate::stream::{Got, Stream};
use anyhow::Context;
use slab::Slab;
use std::net::{SocketAddr, TcpListener, TcpStream};

const BUFFER: usize = 256 << 10;
const LISTENER: usize = usize::MAX - 1;

/// Serves for ever.
pub(crate) fn run(listen: SocketAddr, app: SocketAddr) -> anyhow::Result<()> {
    serve(&TcpListener::bind(listen).with_context(|| format!("listening at {listen}"))?, app)
}

/// The same, on a listener that is bound. A token is twice a pair's key, plus the side.
pub(crate) fn serve(listener: &TcpListener, app: SocketAddr) -> anyhow::Result<()> {
    let mut poller = Poller::new()?;
    poller.listener(listener, LISTENER)?;
    let mut pairs = Slab::new();
    let mut buffer = vec![0; BUFFER];
    let mut ready = Vec::new();
    loop {
        poller.wait_into(&mut ready)?;
        for event in &ready {
            if event.token == LISTENER {
                let key = pairs.insert([Stream::new(listener.accept()?.0)?, Stream::new(TcpStream::connect(app)?)?]);
                (0..2).try_for_each(|side| poller.add(pairs[key][side].socket(), 2 * key + side))?;
                continue;
            }
            let Some(pair) = pairs.get_mut(event.token / 2) else { continue };
            let side = event.token % 2;
            if pair[side].on(*event).is_err() || !copy(pair, side, &mut buffer) {
                pairs.remove(event.token / 2);
            }
        }
    }
}

/// Passes on what has arrived at one side. False once the pair has ended.
fn copy(pair: &mut [Stream; 2], from: usize, buffer: &mut [u8]) -> bool {
    while pair[from].readable {
        match pair[from].read(buffer) {
            Got::Bytes(read) if pair[1 - from].write(&buffer[..read], &[]).is_ok() => {}
            Got::Nothing => {}
            Got::Bytes(_) | Got::End => return false,
        }
    }
    true
}
