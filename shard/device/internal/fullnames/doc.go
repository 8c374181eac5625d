// Package fullnames remembers the full names of sensors whose metric and labels exceed the limit of a name. Readings are
// stored under the shortened name, and PromQL takes the labels from the full one.
//
// Each message repeats the names, see telemetry.Builder.FullName. A name is omitted while the memory budget is exhausted,
// or if its device has too many; PromQL then warns. The snapshot format is in shard/machine/FORMAT.md.
package fullnames
