//! Sends notifications as e-mail in plain text, over SMTP.
//!
//! The receiver's queue calls [`encode`], and its sender thread hands that text to a [`Mailer`].

use mail_builder::MessageBuilder;
use mail_builder::headers::address::Address;
use mail_builder::headers::raw::Raw;

use super::message::Message;
use super::sender::{DeliveryOutcome, Transport};
use super::smtp::{self, SmtpError};
use crate::rules::{EmailSettings, Mailbox};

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
    pub settings: EmailSettings,
    pub recipient: Mailbox,
}

impl Mailer {
    fn deliver(&self, text: &str) -> Result<(), SmtpError> {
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
        smtp::submit(&self.settings, &self.recipient.email, &mail.write_to_string()?)
    }
}

fn header_address(mailbox: &Mailbox) -> Address<'_> {
    Address::new_address(mailbox.name.as_deref(), &*mailbox.email)
}

impl Transport for Mailer {
    fn receiver(&self) -> String {
        format!("{} by {}:{}", self.recipient.email, self.settings.host, self.settings.port)
    }

    fn send(&self, body: &[u8]) -> DeliveryOutcome {
        match self.deliver(&String::from_utf8_lossy(body)) {
            Ok(()) => DeliveryOutcome::Accepted,
            Err(error @ SmtpError::Refused { code: 500.., .. }) => {
                DeliveryOutcome::Rejected(error.to_string())
            }
            // A refused login is retried too: the mail waits until the operator has corrected that.
            Err(error) => DeliveryOutcome::Retry(error.to_string()),
        }
    }
}
