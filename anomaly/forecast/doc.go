// Package forecast predicts one series of readings, with 80 and 95 % prediction intervals and the time until a threshold is reached.
// docs/guides/forecast.md is the manual, and DESIGN.md explains the method.
//
// [Compute] keeps no state and may be called concurrently. Its work is bounded by [HistoryMax] and [PointsMax], however many readings
// the [Source] has. Results may differ in the last digits between CPUs, so replicated state must not depend on them.
//
//	f, err := forecast.Compute(ctx, forecast.Readings(sorted), forecast.Options{Horizon: 48 * time.Hour})
//	if short, ok := errors.AsType[*forecast.HistoryError](err); ok {
//		fmt.Println("come back in", short.Need-short.Have)
//	}
package forecast
