//! The error with which the server rejects a request.

/// A rejected request: the response status, and a message.
#[derive(Debug, PartialEq, Eq)]
pub struct HttpError {
    pub status: u16,
    pub message: String,
}

/// Returns an `Err` with an [`HttpError`], converted to the error type of the caller. That type is `HttpError` itself,
/// or one that wraps it, such as the reader's `ReadError`.
pub(super) fn reject<T, E: From<HttpError>>(status: u16, reason: impl Into<String>) -> Result<T, E> {
    let error = HttpError { status, message: reason.into() };
    Err(E::from(error))
}

pub(super) fn bad_request<T, E: From<HttpError>>(reason: impl Into<String>) -> Result<T, E> {
    reject(400, reason)
}
