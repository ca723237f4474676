//! The value of `append - --resume`, such as `17-9f3a01c2d4e5f607+912`. It names the session of an interrupted command.
//! The suffix means that the command committed 912 changes in earlier sessions.
//!
//! A node learns of a session only from its first write, so it takes a mistyped id for a new session, and every line
//! would be appended again. Therefore such a command uses a session id whose first four hexadecimal digits are zero. In
//! the token, those digits are a checksum of everything else.

use std::fmt;

use raft_lab::text::checksum::crc32;
use raft_lab::text::number;
use raft_lab::types::field::parse_client_id;
use raft_lab::types::{ClientId, Index};

/// The bits of a session's nonce that stay random.
const RANDOM_BITS: u32 = 48;

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ResumeToken {
    session: ClientId,
    earlier_changes: u64,
}

#[derive(Debug, PartialEq)]
pub enum TokenError {
    Malformed,
    Mistyped,
}

impl ResumeToken {
    /// Derives a token from an id that a node has issued. The command must then write in [`ResumeToken::session`].
    pub fn new(issued: ClientId, earlier_changes: u64) -> ResumeToken {
        let nonce = issued.nonce % (1 << RANDOM_BITS);
        ResumeToken { session: ClientId { nonce, ..issued }, earlier_changes }
    }

    pub fn parse(text: &str) -> Result<ResumeToken, TokenError> {
        let (id, earlier_changes) = text.split_once('+').unwrap_or((text, "0"));
        let id = parse_client_id(id).ok_or(TokenError::Malformed)?;
        let earlier_changes = number(earlier_changes).ok_or(TokenError::Malformed)?;

        let token = ResumeToken::new(id, earlier_changes);
        if token.id_with_checksum() != id {
            return Err(TokenError::Mistyped);
        }
        Ok(token)
    }

    pub fn session(self) -> ClientId {
        self.session
    }

    pub fn earlier_changes(self) -> u64 {
        self.earlier_changes
    }

    /// Returns a lower bound on the log index of the interrupted command's first change.
    pub fn min_log_index(self) -> Index {
        if self.earlier_changes > 0 {
            // The first change was in an earlier session, so it can be anywhere in the log.
            return 1;
        }

        // `born` is an index that was already committed when the session was opened.
        self.session.born + 1
    }

    fn id_with_checksum(self) -> ClientId {
        let text = format!("{}+{}", self.session, self.earlier_changes);
        let checksum = crc32(0, text.as_bytes()) as u16;

        let nonce = (u64::from(checksum) << RANDOM_BITS) | self.session.nonce;
        ClientId { nonce, ..self.session }
    }
}

impl fmt::Display for ResumeToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.id_with_checksum())?;
        if self.earlier_changes > 0 {
            write!(f, "+{}", self.earlier_changes)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_wrong_missing_or_swapped_character_is_noticed() {
        for earlier_changes in [0, 912] {
            let token = ResumeToken::new(ClientId { born: 17, nonce: 0x9f3a_01c2_d4e5_f607 }, earlier_changes);
            let text = token.to_string();
            assert_eq!(ResumeToken::parse(&text), Ok(token));

            for position in 0..text.len() {
                let (before, after) = (&text[..position], &text[position + 1..]);
                let mut slips = vec![before.to_string(), format!("{before}{after}")];
                slips.extend("0123456789abcdef".chars().map(|digit| format!("{before}{digit}{after}")));
                if let Some((next, rest)) = after.split_at_checked(1) {
                    slips.push(format!("{before}{next}{}{rest}", &text[position..=position]));
                }

                for slip in slips.iter().filter(|slip| **slip != text) {
                    assert!(ResumeToken::parse(slip).is_err(), "{slip} for {text}");
                }
            }
        }
    }
}
