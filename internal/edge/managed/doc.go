// Package managed decides which settings the edge agent runs. It combines the local file with the configuration, device
// list, mappings and analytics from the cluster, stores them for offline starts, and rolls back changes that fail.
//
// A Manager owns the directory "settings" in the agent's data directory, the timers of the trials and the crash output of
// the process. Its methods are safe for concurrent use. DESIGN.md describes the protocol, the trials and the files.
package managed
