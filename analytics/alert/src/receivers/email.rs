//! Sends notifications as e-mail in plain text, over SMTP.
//!
//! The receiver's queue calls [`encode`], and its sender thread hands that text to a [`Mailer`].

use mail_builder::MessageBuilder;
use mail_builder::headers::address::Address;
use mail_builder::headers::raw::Raw;

use super::message::Message;
use super::oauth::TokenSource;
use super::sender::{DeliveryOutcome, Transport};
use super::smtp::{self, Login, SmtpError};
use crate::rules::{Credentials, EmailSettings, LoginSecret, Mailbox};

/// The first line is the subject, and the rest is the body.
pub(super) fn encode(message: &Message) -> String {
    let mut text = format!("{}\n", message.title);
    for item in &message.items {
        text += &format!("{}\n{}\nChart: {}\n\n", item.text, item.details, item.chart_url);
    }
    if let Some(warning) = &message.warning {
        text += &format!("{warning}\n\n");
    }
    text + &format!("All alerts and silences: {}\n", message.alerts_url)
}

/// Sends to one recipient, so that an address which the server refuses costs the others nothing.
pub(super) struct Mailer {
    settings: EmailSettings,
    recipient: Mailbox,
    /// This is made for the first mail, if the login is by OAuth.
    tokens: Option<TokenSource>,
}

impl Mailer {
    pub fn new(settings: &EmailSettings, recipient: &Mailbox) -> Self {
        Self { settings: settings.clone(), recipient: recipient.clone(), tokens: None }
    }

    fn login(&mut self) -> Result<Option<Login>, SmtpError> {
        let Some(Credentials { user, secret }) = &self.settings.login else { return Ok(None) };
        let user = user.clone();
        Ok(Some(match secret {
            LoginSecret::Password(password) => Login::Password { user, password: password.clone() },
            LoginSecret::OAuth(client) => {
                let tokens = self.tokens.get_or_insert_with(|| TokenSource::new(client));
                Login::Bearer { user, token: tokens.token()? }
            }
        }))
    }

    fn deliver(&mut self, text: &str) -> Result<(), SmtpError> {
        let login = self.login()?;
        let EmailSettings { from, to, .. } = &self.settings;
        let (subject, body) = text.split_once('\n').unwrap_or((text, ""));
        let mail = MessageBuilder::new()
            .from(header_address(from))
            .to(Address::new_list(to.iter().map(header_address).collect()))
            .message_id(format!("{}.{}", tidewire_bus::now_ns(), from.email))
            .subject(subject)
            // This header prevents out-of-office replies (RFC 3834).
            .header("Auto-Submitted", Raw::new("auto-generated"))
            .text_body(body);
        smtp::submit(
            &self.settings,
            login.as_ref(),
            &self.recipient.email,
            &mail.write_to_string()?,
        )
    }
}

fn header_address(mailbox: &Mailbox) -> Address<'_> {
    Address::new_address(mailbox.name.as_deref(), &*mailbox.email)
}

impl Transport for Mailer {
    fn receiver(&self) -> String {
        format!("{} by {}:{}", self.recipient.email, self.settings.host, self.settings.port)
    }

    fn send(&mut self, body: &[u8]) -> DeliveryOutcome {
        match self.deliver(&String::from_utf8_lossy(body)) {
            Ok(()) => DeliveryOutcome::Accepted,
            Err(error @ SmtpError::Refused { code: 500.., .. }) => {
                DeliveryOutcome::Rejected(error.to_string())
            }
            Err(error) => {
                if let (SmtpError::Login { .. }, Some(tokens)) = (&error, &mut self.tokens) {
                    tokens.forget_token();
                }
                DeliveryOutcome::Retry { why: error.to_string(), after: None }
            }
        }
    }
}
