package scenarios

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/sluice-iot/sluice/bench"
)

// runProbe runs the probe as a child process.
func runProbe(ctx context.Context, binary string, p bench.Probe) ([]bench.ProbeSecond, error) {
	cmd := exec.CommandContext(ctx, binary, "bench", "probe", "--addr", strings.Join(p.Addr, ","), "--rate", fmt.Sprint(p.Rate), "--duration", p.Duration.String(), "--seed", fmt.Sprint(p.Seed))
	cmd.Stderr = os.Stderr
	b, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("run the probe: %w", err)
	}
	var out []bench.ProbeSecond
	for dec := json.NewDecoder(strings.NewReader(string(b))); dec.More(); {
		var s bench.ProbeSecond
		if err := dec.Decode(&s); err != nil {
			return nil, fmt.Errorf("read probe output: %w", err)
		}
		out = append(out, s)
	}
	return out, nil
}
