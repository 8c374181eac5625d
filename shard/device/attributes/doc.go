// Package attributes has the attributes of a shard's devices: descriptive text that messages bring
// along, such as the firmware, or that an operator puts.
//
// They are a register with a revision, the index of the entry that changed them last. A [Put]
// replaces all of them if its preconditions hold. Messages change single ones, and follow the time of
// the device: one that comes late does not replace what a newer one has said.
//
// A bounded history tells the values at an earlier time: see [State.History].
//
// DESIGN.md has the reasons.
//
//	request := (&attributes.Put{Device: "pump-7", Attributes: list}).Request()
//	res, err := attributes.ReadResult(response)
package attributes
