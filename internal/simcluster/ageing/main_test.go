package ageing

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/device"
	"github.com/sluice-iot/sluice/device/audit/chain"
)

// TestMain compresses one block of the audit log. Its shared compressor makes a channel on first use, which would otherwise
// belong to the bubble of one test and end the process in the next.
func TestMain(m *testing.M) {
	record := chain.Record{Number: 1, Body: fmt.Appendf(nil, `{"padding":%q}`, strings.Repeat("x", chain.BodyBytesMax/2))}
	entry, err := device.ReadEntry(device.Stamp(chain.Append("test", 0, []chain.Record{record}), 0))
	if err == nil {
		_, err = chain.New().Apply(device.At{}, entry.Body)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "prepare the audit log:", err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}
