// Package retry computes exponential backoff and waits between attempts. It has no state: callers own their loops,
// because they differ in the events that end or shorten a wait.
//
//	for delay := first; attempt() != nil; delay = retry.Next(delay, first, limit) {
//		if err := retry.Sleep(ctx, retry.Jitter(delay)); err != nil {
//			return err
//		}
//	}
package retry
