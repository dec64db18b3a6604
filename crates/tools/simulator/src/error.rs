//! Why a scenario cannot be run.

/// A message that starts with the flag, or with the file and line, that is at fault.
#[derive(Debug, PartialEq, Eq)]
pub enum InputError {
    Flag(String),
    File(String),
}

impl InputError {
    pub fn into_message(self) -> String {
        let (InputError::Flag(message) | InputError::File(message)) = self;
        message
    }
}

impl From<String> for InputError {
    fn from(message: String) -> InputError {
        InputError::File(message)
    }
}
