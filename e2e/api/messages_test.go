package api_test

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/httpapi"
)

func TestWatchesWithRetainedMessagesCountAsQueries(t *testing.T) {
	n := start(t, httpapi.Config{ReadsMax: 1})
	release, err := n.cluster.Server.AcquireRead(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	wantProblem(t, n.get("/api/v1/messages?filter=%23&retained=true"), 503, "too many concurrent queries")
}
