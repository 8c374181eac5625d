// Package departed remembers the devices that were deleted without their readings, so that totals by attribute still include them.
//
// A record has the attributes and the sensors that the device had last. It ends when the device's data is deleted. A shard keeps
// about BytesMax of them. Beyond that it drops the oldest half, and queries of the time before warn that devices may be missing.
//
// # Format
//
// The component (kind 66, from feature level 21) takes no requests. Snapshot version 1 is a section with int time up to which
// records were dropped and uint count, then that many records by ID: str device, int time of the deletion, int first seen,
// int last seen, int time of the newest reading, list(str key, str value) and list(str sensor, bool has had numbers).
package departed
