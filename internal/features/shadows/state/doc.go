// Package state keeps device shadows as AWS IoT Core has them: for each thing a classic document and named ones, with what is
// desired of the device and what it reports, a time for each field, and a version. docs/guides/shadows.md is the manual.
//
// [State] is the component that every replica of the thing's shard has. [Service] reaches it from any node, for MQTT
// (package shadows) and for HTTP alike.
//
// # What it owns
//
// A State has an index in memory, about 120 bytes a shadow, and the documents in files without a name, which a start makes
// anew from snapshot and log. They are read under the lock of the shard, from the page cache as a rule. There is no goroutine.
//
// # Invariants
//
//   - Each accepted update raises the version by one. A deletion keeps it; only that of the device ends it.
//   - Everything that is published about a shadow comes from an entry of the log, rejections and answers to get too, so all
//     subscribers see one order. Of an update that is delta, accepted, documents.
//   - A request that comes again has no second effect, and the first answer (repeats.go).
//   - A rejected request changes nothing.
//
// FORMAT.md has the bytes, DESIGN.md the reasons.
//
//	s := shadow.NewService(reg, shadow.Config{BytesMax: 64 << 10}, deps)
//	id := shadow.ID{Thing: "lamp-1"}
//	answer, err := s.Do(ctx, &shadow.Call{Operation: shadow.Update, ID: id, Payload: []byte(`{"state":{"desired":{"on":true}}}`)})
//	answer, err = s.Read(ctx, id, false)
package state
