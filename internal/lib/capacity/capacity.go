// Package capacity derives the connection limit of a node from the memory and file descriptors of its process.
//
//	limit := capacity.Detect().Limit(configured)
package capacity

import "math"

const (
	// ConnectionBytes is the memory that the default limit requires per connection. An idle TLS connection takes 8 KB,
	// as much again between garbage collections, and 5 KB in the kernel. The rest is for replicated state and traffic.
	ConnectionBytes = 32 << 10

	// connectionsMin is the default for nodes with little or unknown memory. It is the fixed limit of earlier releases,
	// which an upgrade must not lower.
	connectionsMin = 50_000

	// filesReservedMin descriptors are never given to clients: the log, the store and peers need them.
	filesReservedMin = 512
	// filesReserved also covers 4,096 HTTP and 4,096 half-open connections. It applies to defaults above connectionsMin.
	filesReserved = 10_000
)

// Resources are what a process may use. Zero means unknown or unlimited.
type Resources struct {
	MemoryBytes int64
	Files       int
}

// Source names what determines a limit.
type Source string

// The sources.
const (
	Setting Source = "setting"
	Memory  Source = "memory"
	Minimum Source = "minimum"
	Files   Source = "files"
)

// Limit bounds the MQTT clients of a node.
type Limit struct {
	Connections int
	Sockets     int // including those that are connecting or being refused; 0 is no limit
	Source      Source
}

// Connections returns the default limit of a node that has enough file descriptors.
func Connections(memoryBytes int64) int {
	return max(connectionsMin, int(min(memoryBytes/ConnectionBytes, math.MaxInt32)))
}

// Limit returns the effective limit for a configured one, where 0 selects the default. The file limit caps both.
func (r Resources) Limit(configured int) Limit {
	l := Limit{Connections: configured, Source: Setting}
	usable := r.Files - min(filesReservedMin, r.Files/2)
	preferred := min(usable, max(connectionsMin, r.Files-filesReserved))
	if configured == 0 {
		l.Connections, l.Source, usable = Connections(r.MemoryBytes), Memory, preferred
		if l.Connections == connectionsMin {
			l.Source = Minimum
		}
	}
	if r.Files == 0 {
		return l
	}
	if l.Connections > usable {
		l.Connections, l.Source = usable, Files
	}
	l.Sockets = r.Files - (r.Files-max(l.Connections, preferred))/2
	return l
}

const (
	// halfOpenBytes is the memory of a connection in its TLS handshake, with its goroutine and its socket.
	halfOpenBytes = 48 << 10
	// halfOpenShare of the memory may hold connections that have not sent CONNECT.
	halfOpenShare = 8
	// halfOpenMin is the fixed limit of earlier releases.
	halfOpenMin = 4096
)

// HalfOpen returns how many connections may be waiting for their CONNECT. They leave a quarter of the descriptors to others.
func (r Resources) HalfOpen() int {
	places := int(min(r.MemoryBytes/halfOpenShare/halfOpenBytes, math.MaxInt32))
	if r.Files > 0 {
		places = min(places, r.Files-r.Files/4)
	}
	return max(halfOpenMin, places)
}
