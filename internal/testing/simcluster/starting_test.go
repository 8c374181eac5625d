package simcluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// A reading beyond its declared limit counts only on a node that lacks the declaration.
func TestStartingNodeAnswersWithCurrentDeclarations(t *testing.T) {
	scenario(t, func(t *testing.T, c *Cluster, _ *actors, n []*Node) {
		post := func(path, body string) {
			c.Must("POST "+path, func() error {
				request, _ := http.NewRequest(http.MethodPost, n[0].URL()+path, strings.NewReader(body))
				request.Header.Set("Content-Type", "application/json")
				return do(c, request, requestTimeout)
			})
		}
		query := func(node *Node) (string, error) {
			response, err := c.HTTP().Get(node.URL() + "/prometheus/api/v1/query?query=max_over_time(level[1h])&time=946684900")
			if err != nil {
				return "", err
			}
			defer response.Body.Close()
			var body struct{ Data json.RawMessage }
			if err := json.NewDecoder(response.Body).Decode(&body); err != nil || response.StatusCode != http.StatusOK {
				return "", fmt.Errorf("status %s: %w", response.Status, err)
			}
			return string(body.Data), nil
		}
		for i, value := range []int{5, 9999, 7} {
			post("/api/v1/telemetry", fmt.Sprintf(`{"device_id":"tank","timestamp":%d,"sensors":{"level":%d}}`, simTime(i), value))
		}
		n[2].Crash()
		post("/api/v1/settings", `{"confirm":true,"settings":[{"kind":"sensor","name":"level","spec":{"sensor":"level","max":100}}]}`)
		want, err := query(n[0])
		if err != nil || !strings.Contains(want, `"7"`) {
			t.Fatalf("with the declaration, the result is %s, %v; want 7", want, err)
		}
		c.Cut(n[2])
		n[2].Start()
		time.Sleep(time.Second)
		time.AfterFunc(time.Second, c.Heal)
		c.Must("the node answers", func() error {
			got, err := query(n[2])
			if err == nil && got != want {
				t.Errorf("the starting node answers %s, want %s", got, want)
			}
			return err
		})
	})
}
