package access

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

// callersMax bounds the memory. Further callers share one entry.
const callersMax = 200

// Caller is an address whose requests have relied on anonymous access.
type Caller struct {
	Address string
	Request string // method and path of the latest one
	Count   uint64
	Last    time.Time
}

// Callers records who would be locked out of a node's API. The zero value is ready, and safe for concurrent use.
type Callers struct {
	mu        sync.Mutex
	byAddress map[string]Caller
}

// Note records a request.
func (c *Callers) Note(r *http.Request) {
	address, _, _ := net.SplitHostPort(r.RemoteAddr)
	request := fmt.Sprintf("%s %.100s", r.Method, r.URL.EscapedPath())
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byAddress == nil {
		c.byAddress = map[string]Caller{}
	}
	if _, known := c.byAddress[address]; !known && len(c.byAddress) >= callersMax {
		address = "other addresses"
	}
	c.byAddress[address] = Caller{Address: address, Request: request, Count: c.byAddress[address].Count + 1, Last: time.Now()}
}

// List returns the callers in no particular order.
func (c *Callers) List() []Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Values(c.byAddress))
}
