// Package scoring turns the readings of a device into the features, outputs and alerts of a model. The cluster, `sluice model
// try`, `sluice model train` and `sluice model features` all use it, so a model is served the features it was trained on.
// docs/guides/models.md defines rows and features.
//
// It owns no goroutines and does no I/O, except through a [Reader]. [Features] and [Model] are immutable; a [Stream] and
// [Alerts] belong to one device and one goroutine.
//
//	stream := model.Features.NewStream()
//	for i := range points {
//		stream.Add(&points[i], func() { rows = append(rows, stream.Row()) })
//	}
//	results, err := model.Run(ctx, rows)
package scoring
