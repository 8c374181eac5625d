// Package output writes text, tables and JSON to the standard streams. It escapes control characters,
// because any text may come from a device.
package output
