package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"sync"
	"time"

	v1 "github.com/sluice-iot/sluice/api/v1"
)

const (
	fleetSensorsMax     = 10_000 // as in GET /api/v1/sensors
	fleetSensorsTimeout = 10 * time.Second
	// A slow list is kept for sensorsRestFactor times its duration, so that visitors cause it for at most 1% of the time.
	sensorsRestFactor = 100
	sensorsRestMax    = 5 * time.Minute
	// sensorListsMax bounds the sets of groups whose lists are kept.
	sensorListsMax = 32
)

// fleetSensors is the names of the sensors of all devices that a visitor may read.
type fleetSensors struct {
	names      []string
	ranked     bool // the most common come first
	incomplete bool
}

// sensorLists shares the lists that are slow to make, because each examines all series of the fleet. Visitors share one only if
// they are limited to the same groups.
type sensorLists struct {
	mu       sync.Mutex
	byGroups map[string]*sensorList
}

type sensorList struct {
	done    chan struct{} // closed when sensors is set
	sensors fleetSensors
	until   time.Time // guarded by sensorLists.mu; zero while the list is being made
}

// of returns the list for a visitor, whom the API has just allowed to read the latest values.
func (s *sensorLists) of(v *visit) fleetSensors {
	key := ""
	if v.who.Scope.HasGroups() {
		key = fmt.Sprintf("%q", v.who.Scope.Groups)
	}
	return s.share(key, v.ctx().Done(), func() fleetSensors { return readFleetSensors(v) })
}

// share calls read, unless another call with the key is running or its result is still kept. left ends with the visit.
func (s *sensorLists) share(key string, left <-chan struct{}, read func() fleetSensors) fleetSensors {
	began := time.Now()
	list, found := s.find(key, began)
	if found {
		select {
		case <-list.done:
			return list.sensors
		case <-left:
			return fleetSensors{incomplete: true}
		}
	}
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		list.until = time.Now()
		select {
		case <-left: // the result says nothing about the fleet
		default:
			if took := time.Since(began); took >= slowQuery {
				list.until = list.until.Add(min(sensorsRestFactor*took, sensorsRestMax))
			}
		}
		close(list.done)
	}()
	list.sensors = read()
	return list.sensors
}

// find returns the current list of a key, or else a new one that the caller must complete.
func (s *sensorLists) find(key string, now time.Time) (_ *sensorList, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.byGroups, func(_ string, l *sensorList) bool { return !l.until.IsZero() && !now.Before(l.until) })
	if list := s.byGroups[key]; list != nil {
		return list, true
	}
	if s.byGroups == nil {
		s.byGroups = map[string]*sensorList{}
	}
	list := &sensorList{done: make(chan struct{})}
	if len(s.byGroups) < sensorListsMax {
		s.byGroups[key] = list
	}
	return list, false
}

// readFleetSensors asks PromQL for a visitor with groups, whom GET /api/v1/sensors refuses.
func readFleetSensors(v *visit) fleetSensors {
	if v.who.Scope.HasGroups() {
		query := url.Values{"limit": {strconv.Itoa(fleetSensorsMax)}}
		list, err := getWithin[struct{ Data []string }](v, fleetSensorsTimeout, "/prometheus/api/v1/label/"+metricLabel+"/values", query)
		return fleetSensors{names: list.Data, incomplete: err != nil || len(list.Data) >= fleetSensorsMax}
	}
	list, err := getWithin[v1.SensorList](v, fleetSensorsTimeout, "/api/v1/sensors", nil)
	series := map[string]int{}
	for i := range list.Sensors {
		if s := &list.Sensors[i]; s.Series > 0 {
			series[s.Name] += s.Series
		}
	}
	names := slices.SortedFunc(maps.Keys(series), func(a, b string) int { return cmp.Or(series[b]-series[a], cmp.Compare(a, b)) })
	return fleetSensors{names: names, ranked: true, incomplete: err != nil || list.Truncated}
}
