package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	v1 "github.com/sluice-iot/sluice/api/v1"
	"github.com/sluice-iot/sluice/internal/dev/devcluster"
	"github.com/sluice-iot/sluice/internal/testing/testcluster"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

// TestNodeThatMissedARollbackLosesItsSegments: n2 is rolled back and continues with n1, which was down since the snapshot. n0 returns
// with segments of the abandoned history, for the same log entries as those of the new one.
func TestNodeThatMissedARollbackLosesItsSegments(t *testing.T) {
	t.Parallel()
	c := testcluster.Start(t, withShards(1))
	n, snapshot := c.Nodes(), filepath.Join(t.TempDir(), "snapshot")
	must := func(errs ...error) {
		t.Helper()
		for _, err := range errs {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	send := func(via *devcluster.Node, device string, count int) {
		t.Helper()
		cl := clientOf(t, via)
		for i := range count {
			testenv.Eventually(t, "a reading is acknowledged", func() error {
				_, err := cl.Publish(t.Context(), fmt.Appendf(nil, `{"device_id":%q,"timestamp":%d,"sensors":{"v":%d}}`, device, 1767225600000+i, i), "")
				return err
			})
		}
	}
	segments := func(dir string) int {
		files, err := filepath.Glob(filepath.Join(dir, "store", "*", "*.parquet"))
		must(err)
		return len(files)
	}
	everybodyVotes(t, n[0])
	must(n[1].Kill(), n[2].Kill(), os.CopyFS(snapshot, os.DirFS(n[2].Data)), n[2].Start())
	send(n[2], "abandoned", 20)
	testenv.Eventually(t, "n0 has flushed", func() bool { return segments(n[0].Data) > 0 })
	old := peerOf(t, n[0])
	must(n[0].Kill(), n[2].Kill(), os.RemoveAll(n[2].Data), os.Rename(snapshot, n[2].Data), n[1].Start(), n[2].Start())
	send(n[2], "b", 40)

	must(n[0].Start())
	testenv.Eventually(t, "n0 is another incarnation", func() bool { return peerOf(t, n[0]) != old })
	testenv.Eventually(t, "n0 votes again", func() bool {
		st, err := status(t, n[0])
		return err == nil && len(st.Shards[0].Replicas) == 3 &&
			!slices.ContainsFunc(st.Shards[0].Replicas, func(r v1.Replica) bool { return r.Role == v1.RoleNonvoter })
	})
	if segments(filepath.Join(n[0].Data, "damaged-"+old)) == 0 {
		t.Error("the segments of the abandoned history are not set aside")
	}
	testenv.Eventually(t, "all new readings are answered, and an alarm names the loss", func() error {
		rows, err := readings(t.Context(), n[0], "b")
		st, serr := status(t, n[1])
		if err != nil {
			return err
		}
		return testenv.Expect(len(rows) == 40 && serr == nil && strings.Contains(strings.Join(st.Alarms, " "), "node n0 is rebuilt"))
	})
}
