package fleetcheck

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
)

// pager is a webhook that is unavailable until accept is called.
type pager struct {
	url string

	mu        sync.Mutex
	remaining int // requests to accept
	first     []notice
	notices   map[notice]bool // without repeats, since delivery is at least once
}

type notice struct {
	ID, Status, Rule string
	Device           string `json:"device_id"`
}

func (n notice) key() string { return n.Rule + " " + n.Device }

func newPager(t *testing.T) *pager {
	p := &pager{notices: map[notice]bool{}}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *pager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var body struct{ Alerts []notice }
	err := json.NewDecoder(r.Body).Decode(&body)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil || p.remaining == 0 {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	p.remaining--
	if p.first == nil {
		p.first = body.Alerts
	}
	for _, n := range body.Alerts {
		p.notices[n] = true
	}
}

func (p *pager) accept(requests int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remaining = requests
}

func (p *pager) beganWith(key string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.first) == 0 || p.first[0].key() != key {
		return fmt.Errorf("the first notification begins with %v, want %s", p.first[:min(3, len(p.first))], key)
	}
	return nil
}

func (p *pager) received(status string, want tally) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	got := tally{}
	for n := range p.notices {
		if n.Status == status {
			got[n.key()]++
		}
	}
	return got.equals(want)
}
