//! Turns a failed request to a broker's HTTP interface into its answer: a status code, and a JSON
//! body that says what was wrong.

use std::fmt::Display;

use axum::Json;
use axum::extract::rejection::JsonRejection;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use serde::Serialize;
use utoipa::ToSchema;

/// Why a request has failed.
#[derive(Debug)]
pub(super) struct Error {
    status: StatusCode,
    pub(super) text: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = Error)]
pub(super) struct ErrorBody {
    error: String,
    /// Always `error`.
    status: &'static str,
    /// The same text as `error`.
    message: String,
}

impl Error {
    pub(super) fn new(status: StatusCode, text: impl Display) -> Self {
        Self { status, text: text.to_string() }
    }

    pub(super) fn unavailable(text: impl Display) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, format!("the broker does not answer: {text}"))
    }

    pub(super) fn bad_request(text: impl Display) -> Self {
        Self::new(StatusCode::BAD_REQUEST, text)
    }
}

impl From<JsonRejection> for Error {
    fn from(rejection: JsonRejection) -> Self {
        let text = match &rejection {
            JsonRejection::MissingJsonContentType(_) => {
                "the body must be JSON: use `curl --json`, or the header `Content-Type: \
                 application/json`"
                    .to_owned()
            }
            other => other.body_text(),
        };
        Self::new(rejection.status(), text)
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let body =
            Json(ErrorBody { error: self.text.clone(), status: "error", message: self.text });
        let mut response = (self.status, body).into_response();
        if self.status == StatusCode::UNAUTHORIZED {
            let scheme = header::HeaderValue::from_static("Basic realm=\"broker\"");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, scheme);
        }
        response
    }
}
