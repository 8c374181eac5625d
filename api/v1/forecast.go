package v1

import (
	"fmt"
	"strconv"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/duration"
)

// Forecast answers GET /api/v1/devices/{id}/forecast.
type Forecast struct {
	DeviceID       string             `json:"device_id"`
	Sensor         string             `json:"sensor"`
	Kind           string             `json:"kind" enum:"gauge,counter,trend" doc:"how the series was modelled"`
	HorizonSeconds float64            `json:"horizon_seconds" doc:"how far the forecast reaches beyond the latest reading"`
	StepSeconds    float64            `json:"step_seconds" doc:"time between points"`
	Means          bool               `json:"means" doc:"each point is the mean of the step that begins at its time, not the value at that time"`
	HistorySeconds float64            `json:"history_seconds" doc:"length of the history that was used, without long gaps"`
	Resets         int                `json:"resets" doc:"number of refills or counter resets in that history; the forecast assumes that none follows"`
	Outliers       int                `json:"outliers,omitempty" doc:"number of steps in that history that were ignored, because they lie far outside all others"`
	LatestTime     Time               `json:"latest_time" doc:"time of the latest reading"`
	LatestValue    Float              `json:"latest_value"`
	Threshold      *ForecastThreshold `json:"threshold,omitempty" doc:"present if below or above was given"`
	Points         []ForecastPoint    `json:"points" nullable:"false"`
}

// ForecastPoint is one step of a forecast, with its 80 and 95 % prediction intervals.
type ForecastPoint struct {
	Time   Time  `json:"time"`
	Value  Float `json:"value"`
	Low80  Float `json:"low_80"`
	High80 Float `json:"high_80"`
	Low95  Float `json:"low_95"`
	High95 Float `json:"high_95"`
}

// ForecastThreshold has the times at which a forecast and its bounds first reach a value. Those beyond the horizon are absent.
type ForecastThreshold struct {
	Value      Float    `json:"value"`
	Direction  string   `json:"direction" enum:"below,above"`
	Seconds    *float64 `json:"seconds,omitempty" doc:"from the latest reading until time; 0 if that reading has reached the threshold"`
	Time       *Time    `json:"time,omitempty" doc:"when the forecast reaches the threshold; absent, like the other times, if that is beyond the horizon"`
	Earliest80 *Time    `json:"earliest_80,omitempty" doc:"when the nearer bound of the 80 % interval reaches it"`
	Latest80   *Time    `json:"latest_80,omitempty" doc:"when the farther bound of the 80 % interval reaches it"`
	Earliest95 *Time    `json:"earliest_95,omitempty"`
	Latest95   *Time    `json:"latest_95,omitempty"`
}

func approximate(seconds float64) string {
	return duration.Approximate(time.Duration(seconds * float64(time.Second)))
}

// Basis describes the forecast and its history in words.
func (f *Forecast) Basis() string {
	steps := "in steps of "
	if f.Means {
		steps = "as means of "
	}
	text := fmt.Sprintf("%s forecast for %s %s%s, from %s of history", f.Kind, approximate(f.HorizonSeconds), steps, approximate(f.StepSeconds), approximate(f.HistorySeconds))
	switch {
	case f.Resets > 0 && f.Kind == "counter":
		text += ", assuming no further reset"
	case f.Resets > 0:
		text += ", assuming no further refill"
	}
	switch {
	case f.Outliers == 1:
		text += ", ignoring 1 outlier"
	case f.Outliers > 1:
		text += fmt.Sprintf(", ignoring %d outliers", f.Outliers)
	}
	return text
}

// Outlook says in words how long after the latest reading the threshold is reached. It is empty without a threshold.
func (f *Forecast) Outlook() string {
	t := f.Threshold
	if t == nil {
		return ""
	}
	value, horizon := strconv.FormatFloat(float64(t.Value), 'g', 15, 64), approximate(f.HorizonSeconds)
	after := func(at *Time) string {
		if at == nil {
			return "more than " + horizon
		}
		return approximate(float64(*at-f.LatestTime) / 1e6)
	}
	verb := map[string]string{"below": "fall", "above": "rise"}[t.Direction]
	switch {
	case t.Time != nil && *t.Time == f.LatestTime:
		return fmt.Sprintf("is already at or %s %s", t.Direction, value)
	case t.Time != nil:
		return fmt.Sprintf("%ss to %s in %s (80%%: %s to %s; 95%%: %s to %s)", verb, value, after(t.Time),
			after(t.Earliest80), after(t.Latest80), after(t.Earliest95), after(t.Latest95))
	case t.Earliest95 != nil:
		return fmt.Sprintf("is not expected to %s to %s within %s, but its 95%% interval reaches that in %s", verb, value, horizon, after(t.Earliest95))
	}
	return fmt.Sprintf("is not expected to %s to %s within %s", verb, value, horizon)
}
