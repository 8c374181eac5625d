// Package format words what a decoder says when it meets another version of its format: which side is newer, and
// what to do. docs/formats.md lists the formats. The package has no state.
//
//	if err := format.Check("the snapshot", b[0], 5, 7); err != nil {
//		return err // no damage: the file is left as it is
//	}
package format
