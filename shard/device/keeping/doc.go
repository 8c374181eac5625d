// Package keeping decides how long the readings of a device are kept: by the retention rules, and by a period of grace after a
// change that has shortened its retention as a side effect. Package internal/features/retention applies the result to the stores.
//
// [Grace] is a component of each shard, so every route that changes groups or deletes a device passes it in the same log entry.
//
// # Format
//
// A request (kind 63, from feature level 21) is the byte r and the document of the rules, or the byte p and an int time up to which
// the periods end. The query r returns that document, and g a JSON object with the list of [Former] of each device. Snapshot
// version 1 is a section with str document and uint count, then that many records of str device and list(str groups, int time).
package keeping
