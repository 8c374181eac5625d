package devcluster

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/auth/token"
)

func TestClusterIsCreatedWithATokenThatAppearsDuringTheStatusRequest(t *testing.T) {
	data := t.TempDir()
	authorization := make(chan string, 1)
	routes := http.NewServeMux()
	routes.HandleFunc("GET /api/v1/status", func(w http.ResponseWriter, _ *http.Request) {
		written := os.WriteFile(filepath.Join(data, token.OwnFile), []byte("own"), 0o600)
		answered := json.NewEncoder(w).Encode(v1.Status{Nodes: []v1.Node{{State: v1.NodeAlive}}})
		if err := errors.Join(written, answered); err != nil {
			t.Error(err)
		}
	})
	routes.HandleFunc("POST /api/v1/cluster/init", func(w http.ResponseWriter, r *http.Request) {
		authorization <- r.Header.Get("Authorization")
		if _, err := w.Write([]byte("{}")); err != nil {
			t.Error(err)
		}
	})
	server := httptest.NewServer(routes)
	defer server.Close()

	c := &Cluster{nodes: []*Node{{NodeInfo: NodeInfo{HTTP: server.Listener.Addr().String(), Data: data}}}}
	if err := c.initialise(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := <-authorization; got != "Bearer own" {
		t.Errorf("the request to create the cluster has the authorization %q", got)
	}
}
