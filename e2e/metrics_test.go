package e2e

import (
	"bytes"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// testMetricsAreNamedByTheRules of promtool check metrics, with everything configured that
// has any.
func testMetricsAreNamedByTheRules(t *testing.T, text []byte) {
	problems, err := promlint.New(bytes.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

// label finds the places that count something under labels of their own.
var label = regexp.MustCompile(`metrics\.\w+\.WithLabelValues\(("[^)]*")\)`)

// testCountersBeginAtZero: a label that the code names is there before its first event.
func testCountersBeginAtZero(t *testing.T, text string) {
	seen := 0
	err := filepath.WalkDir("..", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		code, err := os.ReadFile(path)
		for _, m := range label.FindAllSubmatch(code, -1) {
			for _, value := range regexp.MustCompile(`"[^"]+"`).FindAllString(string(m[1]), -1) {
				if seen++; !strings.Contains(text, "="+value) {
					t.Errorf("%s: no counter has the label %s before it counts", path, value)
				}
			}
		}
		return err
	})
	if err != nil || seen < 20 {
		t.Errorf("%d labels found in the code, %v", seen, err)
	}
}

// metricsOf is what a new node with an archive and a webhook shows.
func metricsOf(t *testing.T) []byte {
	t.Helper()
	bucket := testenv.NewServer(t, http.NotFoundHandler())
	c := testcluster.Start(t, func(o *devcluster.Options) {
		o.Nodes, o.Zones = 1, []string{"a"}
		o.Environ = append(o.Environ, "SLUICE_ALERTS_WEBHOOK_URL="+bucket.URL, "SLUICE_ALERTS_WEBHOOK_SECRET="+hookSecret,
			"SLUICE_ARCHIVE_ENDPOINT="+bucket.URL, "SLUICE_ARCHIVE_BUCKET=telemetry", "SLUICE_ARCHIVE_REGION=eu-west-1",
			"SLUICE_ARCHIVE_ACCESS_KEY=key", "SLUICE_ARCHIVE_SECRET_KEY=secret", "SLUICE_STORE_RETENTION=48h")
	})
	cl, err := c.Nodes()[0].Client()
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	text, err := cl.Metrics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestMetricsOfANewNode(t *testing.T) { testcluster.Simulate(t, testMetricsOfANewNode) }

func testMetricsOfANewNode(t *testing.T) {
	text := metricsOf(t)
	t.Run("NamedByTheRules", func(t *testing.T) { testMetricsAreNamedByTheRules(t, text) })
	t.Run("CountersBeginAtZero", func(t *testing.T) { testCountersBeginAtZero(t, string(text)) })
}
