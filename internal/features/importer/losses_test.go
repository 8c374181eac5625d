package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

func TestTextsOfAnyVarietyAreImported(t *testing.T) {
	for header, row := range map[string]string{
		"device,time,sensor,value\n": "d,%d,order,A-%d\n",
		"":                           `{"device_id":"d","timestamp":%d,"sensors":{"order":"A-%d"}}` + "\n",
	} {
		text := header
		for i := range telemetry.StatesMax + 3 {
			text += fmt.Sprintf(row, 1769180400+i, i)
		}
		sum, err := Check(Config{Input: datafile.Options{Path: "-", Stdin: strings.NewReader(text)}})
		if err != nil || sum.Cells != 0 {
			t.Errorf("%s: %d cells reported, want 0: %v", row, sum.Cells, err)
		}
	}
}

func TestRoundedIntegersAreReported(t *testing.T) {
	for _, text := range []string{
		"device,time,sensor,value\nd,1769180400,count,9007199254740993\nd,1769180401,count,9007199254740994\n",
		`{"device_id":"d","timestamp":1769180400,"sensors":{"count":9007199254740993}}` + "\n",
	} {
		sum, err := Check(Config{Input: datafile.Options{Path: "-", Stdin: strings.NewReader(text)}})
		if err != nil || sum.Cells != 1 {
			t.Errorf("%s: %d cells reported, want 1: %v", text, sum.Cells, err)
		}
	}
}
