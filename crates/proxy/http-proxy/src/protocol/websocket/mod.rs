//! WebSocket support. [`Frames`] tracks frame boundaries (RFC 6455, section 5.2), so that a
//! draining proxy can insert a close frame between two frames. It reads only lengths and buffers
//! nothing.
//!
//! [`accept`] and `client` serve Knative's stat link, where we are an endpoint.

pub mod accept;
#[cfg(feature = "websocket-client")]
pub mod client;

/// A close frame of a server with code 1001, "going away".
pub const GOING_AWAY: [u8; 4] = [FIN | OPCODE_CLOSE, 2, 0x03, 0xe9];

pub(crate) const FIN: u8 = 0x80;
pub(crate) const MASKED: u8 = 0x80;
pub(crate) const OPCODE: u8 = 0x0f;
pub(crate) const OPCODE_CLOSE: u8 = 0x8;
/// Set in the opcodes of close, ping and pong.
pub(crate) const CONTROL: u8 = 0x8;
/// Length markers: the real length follows in two or eight bytes.
pub(crate) const LENGTH_IN_2: u8 = 126;
pub(crate) const LENGTH_IN_8: u8 = 127;
pub(crate) const MASK_BYTES: u64 = 4;

/// Follows one direction of a websocket from its first byte on.
///
/// Fragments of a message are frames too: a close frame may go between them.
#[derive(Clone, Debug, Default)]
pub struct Frames {
    position: Position,
    /// The current or last frame is a close frame.
    closing: bool,
    /// The current or last frame is a control frame.
    is_control: bool,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) enum Position {
    /// Between two frames.
    #[default]
    Boundary,
    /// The first byte of a head has passed.
    Length,
    /// Inside an extended length, with `left` bytes to come.
    LongLength { masked: bool, left: u8, so_far: u64 },
    /// Inside a frame, with this many bytes to come; never 0.
    Rest(u64),
    /// An invalid length was seen, so frame boundaries are unknown.
    Lost,
}

impl Frames {
    /// Starts at a frame boundary.
    pub fn new() -> Frames {
        Frames::default()
    }

    /// True when a frame of ours may be written now.
    pub fn at_boundary(&self) -> bool {
        matches!(self.position, Position::Boundary) && !self.closing
    }

    /// True when a close frame has passed, or begun to: nothing may follow it.
    pub fn is_closing(&self) -> bool {
        self.closing
    }

    /// Tracks forwarded bytes.
    pub fn pass(&mut self, mut bytes: &[u8]) {
        while let Some((&first, rest)) = bytes.split_first() {
            bytes = match self.position {
                Position::Lost => return,
                Position::Rest(left) => {
                    let here = left.min(bytes.len() as u64);
                    self.position = rest_of(left - here);
                    // At most `bytes.len()`, so the cast is exact.
                    &bytes[here as usize..]
                }
                _ => {
                    self.head(first);
                    rest
                }
            };
        }
    }

    /// Like [`Frames::pass`], and returns whether any of the bytes are not part of a control frame.
    pub(crate) fn pass_data(&mut self, mut bytes: &[u8]) -> bool {
        let mut has_data = false;
        while !bytes.is_empty() {
            let step = match self.position {
                Position::Lost => return true,
                Position::Rest(left) => left.min(bytes.len() as u64) as usize,
                _ => 1,
            };
            let (now, later) = bytes.split_at(step);
            self.pass(now);
            has_data |= !self.is_control;
            bytes = later;
        }
        has_data
    }

    /// How many bytes can be forwarded without passing the next frame boundary: 0 at a boundary, and `None` if there
    /// will be none.
    pub fn before_boundary(&self) -> Option<u64> {
        match self.position {
            _ if self.closing => None,
            Position::Lost => None,
            Position::Boundary => Some(0),
            Position::Length | Position::LongLength { .. } => Some(1),
            Position::Rest(left) => Some(left),
        }
    }

    /// Consumes one byte of a frame header.
    fn head(&mut self, byte: u8) {
        self.position = match self.position {
            Position::Boundary => {
                self.closing |= byte & OPCODE == OPCODE_CLOSE;
                self.is_control = byte & CONTROL != 0;
                Position::Length
            }
            Position::Length => {
                let masked = byte & MASKED != 0;
                match byte & !MASKED {
                    LENGTH_IN_2 => Position::LongLength { masked, left: 2, so_far: 0 },
                    LENGTH_IN_8 => Position::LongLength { masked, left: 8, so_far: 0 },
                    length => payload(masked, length.into()),
                }
            }
            Position::LongLength { masked, left, so_far } => {
                let so_far = so_far << 8 | u64::from(byte);
                match left {
                    1 => payload(masked, so_far),
                    _ => Position::LongLength { masked, left: left - 1, so_far },
                }
            }
            position @ (Position::Rest(_) | Position::Lost) => position,
        };
    }
}

/// The state after a complete header.
pub(crate) fn payload(masked: bool, length: u64) -> Position {
    // The highest bit of a long length must not be set.
    if length >> 63 != 0 { Position::Lost } else { rest_of(length + if masked { MASK_BYTES } else { 0 }) }
}

pub(crate) fn rest_of(left: u64) -> Position {
    if left == 0 { Position::Boundary } else { Position::Rest(left) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Passes bytes up to the next boundary; how many those are, if it is there.
    fn pass_to_boundary(frames: &mut Frames, bytes: &[u8]) -> Option<usize> {
        let mut at = 0;
        loop {
            match frames.before_boundary()? {
                0 => return Some(at),
                _ if at == bytes.len() => return None,
                most => {
                    let end = bytes.len().min(at + usize::try_from(most).unwrap());
                    frames.pass(&bytes[at..end]);
                    at = end;
                }
            }
        }
    }

    #[test]
    fn pings_and_pongs_are_no_data_however_they_are_split() {
        for chunk in [1, 2, 3, 100, 1000] {
            let mut frames = Frames::new();
            for (opcode, length, is_data) in [(9, 4, false), (TEXT, 300, true), (10, 0, false), (0, 0, true)] {
                let bytes = frame(opcode, length, chunk % 2 == 1);
                assert!(bytes.chunks(chunk).all(|part| frames.pass_data(part) == is_data), "{opcode} in {chunk}s");
            }
        }
    }

    const TEXT: u8 = 1;
    /// Lengths around each change of the form that they are written in.
    const LENGTHS: &[usize] = &[0, 1, 2, 124, 125, 126, 127, 300, 65_535, 65_536, 70_000];

    fn frame(opcode: u8, length: usize, masked: bool) -> Vec<u8> {
        let mask = if masked { MASKED } else { 0 };
        let mut bytes = vec![fastrand::u8(..) & !OPCODE | opcode];
        match length {
            0..=125 => bytes.push(mask | length as u8),
            126..=65_535 => {
                bytes.push(mask | LENGTH_IN_2);
                bytes.extend_from_slice(&(length as u16).to_be_bytes());
            }
            _ => {
                bytes.push(mask | LENGTH_IN_8);
                bytes.extend_from_slice(&(length as u64).to_be_bytes());
            }
        }
        // Payload bytes that look like frame headers and close frames.
        let payload = length + if masked { 4 } else { 0 };
        bytes.extend(GOING_AWAY.iter().cycle().skip(fastrand::usize(..4)).take(payload));
        bytes
    }

    /// A sequence of frames, and their boundaries.
    fn stream() -> (Vec<u8>, Vec<usize>) {
        let mut bytes = Vec::new();
        let mut ends = vec![0];
        for _ in 0..fastrand::usize(1..12) {
            // Any but close.
            let opcode = [0, TEXT, 2, 9, 10][fastrand::usize(..5)];
            let length = LENGTHS[fastrand::usize(..LENGTHS.len())];
            bytes.extend(frame(opcode, length, fastrand::u8(..4) == 0));
            ends.push(bytes.len());
        }
        (bytes, ends)
    }

    /// Cuts at random, often within heads.
    fn cut(mut bytes: &[u8]) -> Vec<&[u8]> {
        let mut pieces = Vec::new();
        while !bytes.is_empty() {
            let most = if fastrand::bool() { 4 } else { 30_000 };
            let (piece, rest) = bytes.split_at(fastrand::usize(0..=most).min(bytes.len()));
            pieces.push(piece);
            bytes = rest;
        }
        pieces
    }

    #[test]
    fn boundaries_are_where_frames_end_however_the_bytes_are_cut() {
        for seed in 0..200 {
            fastrand::seed(seed);
            let (bytes, ends) = stream();
            let mut frames = Frames::new();
            let mut at = 0;
            for piece in cut(&bytes) {
                frames.pass(piece);
                at += piece.len();
                assert_eq!(frames.at_boundary(), ends.contains(&at), "seed {seed}, byte {at}");
                assert!(!frames.is_closing() && !matches!(frames.position, Position::Lost), "seed {seed}");
            }
        }
    }

    #[test]
    fn what_is_begun_is_finished_up_to_the_next_boundary_and_no_further() {
        for seed in 0..200 {
            fastrand::seed(seed);
            let (bytes, ends) = stream();
            let begun = fastrand::usize(0..=bytes.len());
            let mut frames = Frames::new();
            cut(&bytes[..begun]).into_iter().for_each(|piece| frames.pass(piece));
            let next = ends.iter().copied().find(|&end| end >= begun).unwrap();
            let mut at = begun;
            for piece in cut(&bytes[begun..]).into_iter().chain([&[][..]]) {
                match pass_to_boundary(&mut frames, piece) {
                    Some(taken) => {
                        at += taken;
                        break;
                    }
                    None => at += piece.len(),
                }
            }
            assert_eq!(at, next, "seed {seed}: begun at {begun}");
            assert!(frames.at_boundary(), "seed {seed}");
        }
    }

    #[test]
    fn a_close_frame_put_in_between_is_a_frame_of_its_own() {
        for seed in 0..50 {
            fastrand::seed(seed);
            let (bytes, _) = stream();
            let begun = fastrand::usize(0..=bytes.len());
            let mut frames = Frames::new();
            frames.pass(&bytes[..begun]);
            let rest = pass_to_boundary(&mut frames, &bytes[begun..]).unwrap();
            let sent = [&bytes[..begun + rest], &GOING_AWAY[..]].concat();
            let mut client = Frames::new();
            client.pass(&sent[..sent.len() - GOING_AWAY.len()]);
            assert!(client.at_boundary() && !client.is_closing(), "seed {seed}");
            client.pass(&GOING_AWAY);
            assert!(client.is_closing() && !client.at_boundary(), "seed {seed}");
        }
    }

    #[test]
    fn nothing_goes_in_after_a_close_frame_of_the_app() {
        for length in [0, 2, 40] {
            let bytes = [frame(TEXT, 5, false), frame(OPCODE_CLOSE, length, false)].concat();
            for begun in 8..=bytes.len() {
                let mut frames = Frames::new();
                frames.pass(&bytes[..begun]);
                assert!(frames.is_closing() && !frames.at_boundary());
                assert_eq!(pass_to_boundary(&mut frames, &bytes[begun..]), None);
                assert_eq!(pass_to_boundary(&mut frames, b"what comes after it"), None);
            }
        }
    }

    #[test]
    fn a_length_that_no_frame_has_is_not_followed() {
        let mut frames = Frames::new();
        frames.pass(&[0x82, LENGTH_IN_8, 0x80, 0, 0, 0, 0, 0, 0, 0, 0x81, 0]);
        assert!(matches!(frames.position, Position::Lost) && !frames.at_boundary());
        assert_eq!(pass_to_boundary(&mut frames, &[0x81, 0]), None);
    }

    #[test]
    fn any_bytes_at_all_are_followed_alike_in_one_piece_and_in_many() {
        for seed in 0..200 {
            fastrand::seed(seed);
            let length = fastrand::usize(0..400);
            let bytes: Vec<u8> = std::iter::repeat_with(|| fastrand::u8(..)).take(length).collect();
            let mut whole = Frames::new();
            let mut pieces = Frames::new();
            whole.pass(&bytes);
            cut(&bytes).into_iter().for_each(|piece| pieces.pass(piece));
            assert_eq!(format!("{whole:?}"), format!("{pieces:?}"), "seed {seed}");
        }
    }
}
