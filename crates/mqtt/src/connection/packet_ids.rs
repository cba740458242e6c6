//! The choice of packet identifiers for messages to the client.
//!
//! A client may acknowledge a message on a later connection than that on which it has received it. Such an acknowledgement must not
//! finish another message. So the identifier of a message of QoS 1 follows from its position in the log, on every node alike.
//!
//! | identifiers | messages |
//! |---|---|
//! | high: 32,768 to 65,534 | [`of_own`]: those of the own subscriptions of a persistent session |
//! | low: 1 to 32,767 | [`of_shared`]: those of groups. All others are counted, and each connection begins [elsewhere](before_first). |

use banyan_core::planted::{Bug, planted};
use banyan_core::position::MessagePosition;

/// The last low identifier, and the number of identifiers in each half.
pub(super) const LOW_MAX: u16 = u16::MAX / 2;
/// The golden section of that number: its multiples are as far apart as can be.
const STRIDE: u64 = 20_251;

/// The identifier of the message at `position` for a member of a group.
#[must_use]
pub fn of_shared(position: MessagePosition) -> u16 {
    let number = position.revision.wrapping_add(u64::from(position.ordinal) * STRIDE);
    (number % u64::from(LOW_MAX)) as u16 + 1
}

/// The identifier of the message at `position` for a persistent session.
#[must_use]
pub fn of_own(position: MessagePosition) -> u16 {
    LOW_MAX + of_shared(position)
}

/// The identifier after which the connection with `fence` begins to count.
#[must_use]
pub fn before_first(fence: u64) -> u16 {
    match planted(Bug::RestartedIdentifiers) {
        true => 0,
        false => (fence.wrapping_mul(STRIDE) % u64::from(LOW_MAX)) as u16,
    }
}
