package e2e

import (
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"
)

// TestConsolePicturesOfTheManual shows a day of twelve freezers, one of which has begun to thaw.
func TestConsolePicturesOfTheManual(t *testing.T) {
	if os.Getenv("CONSOLE_SCREENSHOTS") == "" {
		t.Skip("run by make screenshots")
	}
	t.Parallel()
	const minutes, thawing, failed = 24 * 60, 40, 7
	cc := startConsole(t)
	random := rand.New(rand.NewPCG(1, 1))
	now := time.Now()
	for freezer := 1; freezer <= 12; freezer++ {
		var messages []string
		for minute := range minutes {
			temperature := -19 + float64(freezer%4)/2 + 0.6*math.Sin(float64(minute+5*freezer)/6) + 0.1*random.NormFloat64()
			if since := minute - (minutes - thawing); freezer == failed && since >= 0 {
				temperature += 9 - 7*math.Exp(-float64(since)/15)
			}
			at := now.Add(time.Duration(minute+1-minutes) * time.Minute)
			messages = append(messages, fmt.Sprintf(`{"device_id":"freezer-%02d","timestamp":%q,"sensors":{"temperature":%.2f},"metadata":{"site":"north"}}`,
				freezer, at.Format(time.RFC3339), temperature))
		}
		if _, err := cc.admin.Publish(t.Context(), []byte("["+strings.Join(messages, ",")+"]"), ""); err != nil {
			t.Fatal(err)
		}
	}
	cc.browse(t, "pictures.mjs", nil)
}
