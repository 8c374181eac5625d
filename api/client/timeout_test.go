package client

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestAggregatesOutlastTheTimeoutOfOtherRequests(t *testing.T) {
	const timeout = 20 * time.Millisecond
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("step") {
			<-r.Context().Done()
			return
		}
		time.Sleep(10 * timeout)
		_, _ = w.Write([]byte(`{"buckets":[{"group":{"site":"a"}}]}`))
	}))
	defer server.Close()
	c, err := New(Config{URL: server.URL, Retries: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.http.Transport.(*http.Transport).ResponseHeaderTimeout = timeout

	var sites []string
	for b, err := range c.GroupBuckets(t.Context(), ReadingsQuery{Whole: true, By: []string{"site"}}) {
		if err != nil {
			t.Fatal(err)
		}
		sites = append(sites, b.Group["site"])
	}
	if len(sites) != 1 || sites[0] != "a" {
		t.Errorf("sites are %q, want a", sites)
	}
	if _, err := c.Status(t.Context()); err == nil || !strings.Contains(err.Error(), "timeout") {
		t.Errorf("the status of a silent node gives %v, want a timeout", err)
	}
}
