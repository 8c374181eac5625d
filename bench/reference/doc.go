// Package reference generates the reference fleet: seeded, untidy devices for which the right answer to a query is known.
//
// The fleet has two days of history from [Start]. Coolers, meters and pumps at eight sites report every three hours, and
// most have one of the quirks in quirks.go. There are also the devices of the cookbook, one that flaps, one that invents
// sensor names, and a gateway with tagged series. In the present, each device repeats constant values, so answers stay
// known during ingest. [Metered] adds devices with each type of sensor declaration, and [Routine] is a fleet whose values change
// for as long as it runs.
//
// Answers are computed from the generated messages, by the definitions in the guides. The package must never use Sluice's
// query code. It performs no I/O; package fleetcheck sends the messages and asks the questions.
package reference
