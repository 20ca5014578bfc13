//! Describes how the monitor predicts the lag. This module has only documentation.
//!
//! The prediction answers one question: if the lag keeps changing at this rate, when does it become
//! critical? A weighted linear regression fits a line to the samples `(t, lag)`, and extends it to
//! the [horizon](crate::LagOptions::horizon):
//!
//! ```text
//! scale       = (lag − critical) / 20 s, at least 1 and at most 30
//! w           = seconds since the previous sample / scale, at most 1; fades beyond a total of 60
//! t̄, mean     = Σ w t / Σ w,  Σ w lag / Σ w
//! slope       = Σ w (t − t̄)(lag − mean) / (Σ w (t − t̄)² + 0.25), at most 1 s/s
//! fitted      = mean + slope · (now − t̄)
//! smoothed    = last lag + (fitted − last lag) / scale
//! predicted   = smoothed + slope · horizon, at least 0
//! breach in   = (critical − smoothed) / slope
//! catch up in = smoothed / −slope
//! ```
//!
//! `w` is the weight of a sample. Once the weights add up to 60, older samples fade exponentially.
//! `scale` is 1 unless the follower is [far behind](#far-behind).
//!
//! When a CUSUM test on the residuals detects that the rate has changed, the fit starts over. So
//! the prediction holds steady while the rate does, and follows a change quickly. The `lag_replay`
//! example shows this on a recorded trace.
//!
//! # False alarms
//!
//! If a follower applies changes in batches, each rise of its lag looks like the start of a breach.
//! So after two false alarms, a breach is predicted only once the lag exceeds the lower of their
//! peaks by 20 %. The false alarms are forgotten after ten minutes without another one.
//!
//! # Far behind
//!
//! With a sample each second, the regression covers up to about the last minute. Once the lag is
//! far beyond the critical limit, the useful prediction is the time to catch up, and that time
//! should not jump with every burst of writes on the leader. So the regression then covers a period
//! that is `scale` times as long: up to about 30 min once the lag exceeds the limit by 10 min.
//!
//! A regression over a longer period reacts more slowly. If the lag starts to grow again, a
//! catch-up is still predicted for about 100 s. If the follower stops, a catch-up is still
//! predicted for up to 30 s. Once the lag is back below the limit, the old samples take some
//! minutes to fade. During that time, the `predicted_breach` alert for a second breach can be late
//! or missing.
//!
//! If such a follower reports less often than every 30 s, its predicted catch-up disappears before
//! each report, unless its samples have a matching
//! [`report_interval`](crate::Sample::report_interval()).
//!
//! # After a bulk write
//!
//! After a large `UPDATE` or an index build, the lag grows by one second per second until the
//! follower has applied that write, and then it collapses. A regression over the lag cannot foresee
//! the collapse. But the *backlog*, the number of positions that are not applied yet, is already
//! shrinking, or *draining*. So the monitor also calculates from the backlog how large the lag can
//! be at the horizon, and predicts the lower of the two values.
//!
//! In these formulas, `applied` and `written` are the rates of the follower and the leader, in
//! positions per second. They are averages over about the last `scale` · 10 s, and leave out the
//! time before the backlog's peak.
//!
//! ```text
//! catch up in = backlog / (applied − written)
//! predicted   ≤ (backlog − (applied − written) · horizon) / written, and 0 after the catch-up
//! ```
//!
//! A backlog counts as draining if all of these hold. Otherwise, and for a
//! [pushed lag](crate::Follower::push_lag), the prediction comes from the regression alone.
//!
//! - The backlog has been shrinking for at least a tenth of the current lag: for 2 s if the lag is
//!   20 s.
//! - If the leader writes in batches, the backlog has been shrinking for at least the longest gap
//!   between two batches, so that a pause is not mistaken for the end of an overload. The required
//!   time is at most the lag at the last batch. The gap is known only from the second batch on, so
//!   the first pause can still count as a drain.
//! - The backlog would also shrink if the follower were 20 % slower.
//! - The follower has not stopped, and its lag is changing. This excludes a follower that is
//!   delayed on purpose, whose lag is constant.
//! - For a logical PostgreSQL slot, the lag still grows. Such a follower skips the full pages after
//!   each checkpoint, so its falling lag predicts the end better than its backlog does.
//!
//! The prediction after a bulk write has some limits. They do not affect the `lag` alert, which
//! uses the measured lag.
//!
//! - If the follower slows down during a drain, the `predicted_breach` alert is late or missing. If
//!   the leader speeds up, the alert can resolve some seconds before the lag narrowly reaches the
//!   critical limit.
//! - A write that is still running when the lag reaches the warning limit raises the
//!   `predicted_breach` alert, even if the lag never becomes critical.
//! - MySQL's positions count transactions, so the backlog does not shrink while a replica applies
//!   one large statement. If a huge transaction follows many small ones, the backlog seems to drain
//!   at first, and the alert comes only a few seconds before the breach.
//! - A Redis replica shows no progress during one large `MULTI`.
//!
//! # In a new monitor
//!
//! A monitor that starts during a catch-up does not know the age of the backlog, so the lag is only
//! a lower bound, and has no prediction. But the size of the backlog is known. So the same
//! regression runs on the backlog, from its peak on and over about the last 10 min:
//!
//! ```text
//! catch up in = backlog / −slope
//! ```
//!
//! This time is used until the lag is both known and below the critical limit. It requires that:
//!
//! - The last peak is at least 10 s ago, and twice as long ago as the longest time between two
//!   peaks, up to 10 min.
//! - The backlog shrinks by more than a tenth of what the follower applies, and has had a new low
//!   within 10 min.
//! - The follower has not stopped, and has been faster in the last minute than the leader is on
//!   average.
//! - The lag of a follower with a [higher warning limit](crate::LagOptions::for_follower) has
//!   reached that limit, because such a follower may be delayed on purpose.
