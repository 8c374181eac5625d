// Package firmware has the artefacts of a cluster: files of a model and a version, signed with ed25519 by a key that the
// cluster trusts and does not have. Their descriptions and the public keys are settings of the meta group, so every node
// has them in memory; their bytes never are. Below it:
//
//   - blob keeps the bytes, on all nodes or in a bucket
//   - stream gives them to devices in blocks over MQTT
//   - rollout brings a version to a fleet in stages, as a job, and takes it back
//   - watch counts, in each shard, how the devices of a rollout are
//   - cohort judges those counts
//   - hawkbit offers rollouts to clients of Eclipse hawkBit
//
// # Invariants
//
//   - A model and a version name one file until it is deleted.
//   - An artefact is listed only after its bytes survive the loss of a zone.
//   - A device gets only what a key has signed that is trusted now.
//   - A device that has logged in gets only the firmware of its own jobs ([Library.Authorize]).
//
// The package does not look into a file: whether it boots is for a rollout to find out. A [Library] may be used from any
// goroutine, and starts none. DESIGN.md has the reasons, FORMAT.md the bytes.
//
//	a := firmware.Artefact{Manifest: m, Signature: m.Sign(key)}
//	stored, err := library.Upload(ctx, a, file)
//	link := library.Link("", stored, time.Now())
package firmware
