// Package feature numbers what nodes of neighbouring releases may not have in common. A release that
// writes or decides something that the one before would misread takes a level here. The meta group
// reaches a level when every registered node has it and an operator finishes the upgrade, and each shard at
// the entry of its log that names it: what needs the level is neither proposed nor decided before.
package feature

import "fmt"

// The levels. A number never gets another meaning. earlier.go has those below Minimum.
const (
	// Version13 is the only level that version 1.3 adds.
	Version13 = 22

	// Version14 is the only level that version 1.4 adds.
	Version14 = 23

	// Minimum is the lowest level at which a cluster serves. A lower cluster is raised when it is opened.
	Minimum = Version13

	// Latest is the highest that this program knows.
	Latest = Version14
)

// brings tells operators what they gain by a level.
var brings = map[uint32]string{
	Version14: "rules and null values that mean the same in every cluster",
}

// Between lists what a cluster gains on its way from one level to another.
func Between(from, to uint32) (out []string) {
	for level := from + 1; level <= min(to, Latest); level++ {
		if text := brings[level]; text != "" {
			out = append(out, text)
		}
	}
	return out
}

// Remedy ends the message of whatever waits for a level.
const Remedy = "once all nodes run this release, finish the upgrade with `sluice cluster upgrade`"

// Require refuses what needs a level that the cluster has not reached.
func Require(reached, need uint32, what string) error {
	if reached >= need {
		return nil
	}
	return fmt.Errorf("the cluster is at feature level %d, but needs %d for %s: %s", reached, need, what, Remedy)
}
