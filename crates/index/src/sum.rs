//! Exact sums of doubles: the order of additions does not matter, and a subtraction undoes an addition.

use serde::{Deserialize, Serialize};

/// 2,176 bits: 2,098 for the range of doubles, the others for carries and the sign.
const LIMBS: usize = 17;
const FRACTION_BITS: usize = 52;

/// A multiple of 2^-1074, the smallest double, in two's complement; the least significant limb comes first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sum([u128; LIMBS]);

impl Sum {
    /// Adds a finite number.
    pub(crate) fn add(&mut self, number: f64) {
        let bits = number.abs().to_bits();
        // Subnormal numbers have the scale of exponent 1, without its implicit bit.
        let shift = (bits >> FRACTION_BITS).saturating_sub(1);
        let significand = u128::from(bits - (shift << FRACTION_BITS));
        let offset = (shift % 128) as u32;
        let (mut operand, mut next) = (significand << offset, significand.unbounded_shr(128 - offset));
        for limb in &mut self.0[shift as usize / 128..] {
            let carries;
            (*limb, carries) = if number < 0.0 {
                limb.overflowing_sub(operand)
            } else {
                limb.overflowing_add(operand)
            };
            operand = std::mem::take(&mut next) + u128::from(carries);
            if operand == 0 {
                break;
            }
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        let mut carries = false;
        for (limb, operand) in self.0.iter_mut().zip(other.0) {
            (*limb, carries) = limb.carrying_add(operand, carries);
        }
    }

    /// The nearest double, ties to even; infinite beyond their range.
    pub(crate) fn rounded(&self) -> f64 {
        if self.bit(LIMBS * 128 - 1) {
            let mut magnitude = Self(self.0.map(|limb| !limb));
            magnitude.add(f64::from_bits(1));
            return -magnitude.rounded();
        }
        let (Some(first), Some(last)) = (
            self.0.iter().position(|limb| *limb != 0),
            self.0.iter().rposition(|limb| *limb != 0),
        ) else {
            return 0.0;
        };
        let lowest = first * 128 + self.0[first].trailing_zeros() as usize;
        let highest = last * 128 + self.0[last].ilog2() as usize;
        let shift = highest.saturating_sub(FRACTION_BITS);
        let significand = (shift..=highest)
            .rev()
            .fold(0, |bits, at| bits << 1 | u64::from(self.bit(at)));
        let rounds_up = shift > 0 && self.bit(shift - 1) && (lowest < shift - 1 || self.bit(shift));
        // The implicit bit, and a carry of the rounding, increment the exponent.
        let bits = ((shift as u64) << FRACTION_BITS) + significand + u64::from(rounds_up);
        f64::from_bits(bits.min(f64::INFINITY.to_bits()))
    }

    const fn bit(&self, at: usize) -> bool {
        self.0[at / 128] >> (at % 128) & 1 == 1
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn sum(numbers: &[f64]) -> Sum {
        let mut sum = Sum::default();
        numbers.iter().for_each(|number| sum.add(*number));
        sum
    }

    #[test]
    fn a_sum_is_rounded_once() {
        let big = 2_f64.powi(53);
        assert_eq!(sum(&[0.1; 10]).rounded(), 1.0);
        assert_eq!(sum(&[big, 1.0]).rounded(), big);
        assert_eq!(sum(&[big, 3.0]).rounded(), big + 4.0);
        assert_eq!(sum(&[big, 1.0, 1e-300]).rounded(), big + 2.0);
        assert_eq!(sum(&[f64::MAX, f64::MAX, f64::MIN]).rounded(), f64::MAX);
        assert_eq!(sum(&[f64::MIN, f64::MIN]).rounded(), f64::NEG_INFINITY);
    }

    proptest! {
        /// The processor rounds the sum of two numbers correctly.
        #[test]
        fn removed_numbers_leave_no_trace(a: f64, factor in -1.0..1.0, others: Vec<f64>) {
            let mut total = sum(&others);
            total.merge(&sum(&[a, a * factor]));
            others.iter().for_each(|other| total.add(-other));
            prop_assert_eq!(total.rounded(), a + a * factor);
        }
    }
}
