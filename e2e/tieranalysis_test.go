package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/s3test"
	"github.com/sluice-iot/sluice/store/bucket"
	"github.com/sluice-iot/sluice/store/parquet"
)

// TestSparkAndDuckDBReadTheTier runs examples/tier. Spark reads a copy of the bucket, because pyspark has no S3 connector.
func TestSparkAndDuckDBReadTheTier(t *testing.T) {
	python := os.Getenv("ANALYSIS_PYTHON")
	if python == "" {
		t.Skip("run by make test-analysis")
	}
	for _, kind := range []string{"files", "database"} {
		t.Run(kind, func(t *testing.T) {
			server := s3test.StartSeaweed(t)
			c := startTiered(t, server, kind == "database", func(o *devcluster.Options) {
				o.Environ = append(o.Environ, "SLUICE_STORE_CHUNK=24h", "SLUICE_BUCKET_PREFIX=lab")
			})
			n := c.Nodes()[0]
			for i, messages := range []string{tierDay(0, 0), tierDay(1, 0), tierDay(3, 0), tierDay(1, 0) + tierDay(1, time.Second)} {
				post(t, n, messages)
				c.awaitTiered(t, (i+1)*3*96*tierDevices)
			}
			if err := c.Stop(t.Context()); err != nil {
				t.Fatal(err)
			}
			mirror, folder, files := c.mirror(t)
			want := fmt.Sprintf("Köln %[1]s 1920 12.500\nOslo %[1]s 1920 12.500\n", tierDate(1))
			for script, root := range map[string]string{"with_duckdb.py": "s3://" + s3test.Bucket, "with_spark.py": mirror} {
				cmd := exec.CommandContext(t.Context(), python, "../examples/tier/"+script, root, folder, "temperature", tierDate(1), tierDate(3))
				if root != mirror {
					cmd.Args = append(cmd.Args, "--extensions", path.Join(path.Dir(python), "../duckdb/extensions"))
				}
				cmd.Env = append(os.Environ(), "AWS_ENDPOINT_URL="+server.URL, "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret",
					"AWS_REGION=us-east-1", "SPARK_LOCAL_IP=127.0.0.1", "TZ=America/Denver")
				cmd.Stderr = t.Output()
				out, err := cmd.Output()
				count, got, _ := strings.Cut(string(out), " files\n")
				if read, _ := strconv.Atoi(count); err != nil || got != want || read >= files {
					t.Errorf("%s: %v\n%swant fewer than %d files, and\n%s", script, err, out, files, want)
				}
			}
		})
	}
}

// mirror copies the bucket to a directory. It also returns the cluster's folder and the number of files with readings.
func (c *tiered) mirror(t *testing.T) (dir, folder string, files int) {
	dir = t.TempDir()
	copyObjects(t, c.objects, bucket.Dir(dir))
	for _, key := range c.keys(t) {
		if _, ok := parquet.ParseName(path.Base(key)); ok {
			folder = path.Dir(path.Dir(key))
			files++
		}
	}
	return dir, folder, files
}
