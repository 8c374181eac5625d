// Package lifecycle has the states of a shard's devices, from made to retired.
//
//	state      how a device gets there             logs in   target   raises anomalies
//	made       it has attributes or credentials    yes       yes      no
//	active     its first message                   yes       yes      yes
//	suspended  an operator; a disabled account     no        yes      no
//	retired    an operator                         no        no       no
//
// The first two follow from what other components have, and cost nothing. This one keeps what operators have decided, with the time and
// a reason. What a state means for logins, sessions and anomalies is up to the [Devices] that it is given.
//
// A change that comes twice has the effect of one. FORMAT.md has the bytes.
//
//	request := (&lifecycle.Change{To: lifecycle.Retired, Reason: "sold", Devices: ids}).Request()
//	results, err := lifecycle.ReadResults(response)
package lifecycle
