// Package ability extends interfaces that have been released, and so cannot gain methods.
//
// The new methods form another interface with a field of its own. A node sets that field, so the compiler checks the wiring.
// Programs that were written before the field existed leave it nil, and keep the ability if their value has the methods.
package ability

// Of returns field if it is set, and otherwise base if that implements T. The result may be nil.
func Of[T any](field T, base any) T {
	if any(field) == nil {
		field, _ = base.(T)
	}
	return field
}
