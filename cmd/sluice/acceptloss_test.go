package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// TestLossesAreSaidBeforeTheyAreAccepted, all at once with --all. A shard that refuses keeps no
// other waiting, and one that has its rows again is no failure.
func TestLossesAreSaidBeforeTheyAreAccepted(t *testing.T) {
	var mu sync.Mutex
	var accepted []string
	shards := `{"id":0,"replicas":[]},{"id":1,"replicas":[],"lost":"entries 1 to 7"},{"id":2,"replicas":[],"lost":"entries 3 to 4"},{"id":3,"replicas":[],"lost":"entry 9"},{"id":5,"replicas":[],"lost":"entry 8"}`
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"cluster_id":"c","nodes":[],"shards":[%s]}`, shards)
			return
		}
		accepted = append(accepted, r.URL.Path)
		switch r.URL.Path {
		case "/api/v1/shards/2/accept-loss":
			w.WriteHeader(http.StatusNotFound)
		case "/api/v1/shards/3/accept-loss":
			w.WriteHeader(http.StatusForbidden)
		default:
			w.WriteHeader(http.StatusNoContent)
		}
	}))
	defer srv.Close()
	run := func(code int, want []string, args ...string) (stdout, stderr string) {
		t.Helper()
		mu.Lock()
		accepted = nil
		mu.Unlock()
		stdout, stderr, got := sluice(t, "", append([]string{"shards", "accept-loss", "--api", srv.URL}, args...)...)
		mu.Lock()
		defer mu.Unlock()
		for i, id := range want {
			want[i] = "/api/v1/shards/" + id + "/accept-loss"
		}
		if got != code || !slices.Equal(accepted, want) {
			t.Errorf("%q: exit code %d, want %d; asked for %q, want %q\n%s%s", args, got, code, accepted, want, stdout, stderr)
		}
		return stdout, stderr
	}
	if out, _ := run(0, nil); !strings.Contains(out, "shard 1: entries 1 to 7\n") || !strings.Contains(out, "shard 5: entry 8\n") || !strings.Contains(out, "--all") {
		t.Errorf("without a shard it says\n%s", out)
	}
	out, errs := run(1, []string{"1", "2", "3", "5"}, "--all")
	if said, goes := strings.Index(out, "shard 5: entry 8"), strings.Index(out, "shard 1 resumed"); said < 0 || goes < said {
		t.Errorf("accepted before all was said:\n%s", out)
	}
	if !strings.Contains(out, "shard 2 has recovered its rows") || !strings.Contains(errs, "shard 3") {
		t.Errorf("--all says\n%s%s", out, errs)
	}
	run(0, []string{"5"}, "5")
	run(1, nil, "5", "--all")
	shards = `{"id":0,"replicas":[]}`
	if out, _ := run(0, nil, "--all"); !strings.Contains(out, "no shard has unrecoverable rows") {
		t.Errorf("without a loss it says\n%s", out)
	}
}
