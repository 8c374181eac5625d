// Package chain keeps the records of the audit log, as a component of one shard: the one that [Home] belongs to.
//
// # The chain
//
// A record is a line of JSON. What a node says is the end of the line; the chain adds the beginning, with the SHA-256 of
// the line before:
//
//	{"chain":{"log":"acts","seq":2,"prev":"9f86d0..."},"time":"...","who":"alice",...}
//
// So whoever has the lines can check them, without this program: see [Check]. There are three logs, each with a chain and
// a budget of its own. Otherwise somebody who knocks at the door, or a fleet that gets its certificates, would push out
// what operators did.
//
// # Bounds
//
// The oldest records go when a log is over its budget or its age ([Limits]). What stays of them is the number and the hash
// of the last one, so that the rest can still be checked. Full blocks are compressed, without the hashes, which are
// computed again: 64 MiB of lines take about 5 MiB.
//
// # Once
//
// A node numbers its records, and sends them until it hears that they are there. A number counts once.
package chain
