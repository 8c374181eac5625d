package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestTextsBeyondTheLimitAreReported(t *testing.T) {
	for header, row := range map[string]string{
		"device,time,sensor,value\n": "d,%d,order,A-%d\n",
		"":                           `{"device_id":"d","timestamp":%d,"sensors":{"order":"A-%d"}}` + "\n",
	} {
		text := header
		for i := range telemetry.StatesMax + 3 {
			text += fmt.Sprintf(row, 1769180400+i, i)
		}
		sum, err := Check(Config{Input: datafile.Options{Path: "-", Stdin: strings.NewReader(text)}})
		if err != nil || sum.Cells != 3 {
			t.Errorf("%s: %d cells reported, want 3: %v", row, sum.Cells, err)
		}
	}
}
