package shard

import (
	"context"
	"maps"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/meaning"
	"github.com/sluice-iot/sluice/internal/query/keeping"
	"github.com/sluice-iot/sluice/internal/query/sensor"
	"github.com/sluice-iot/sluice/shard/machine"
)

// Without a quorum in the meta group, the leader is held up for sensorsTimeout once in sensorsRetry.
const (
	sensorsTimeout = 500 * time.Millisecond
	sensorsRetry   = 2 * time.Second
)

// sensorSource is an optional part of the source of rules.
type sensorSource interface {
	// Sensors returns the declarations as this node knows them. It does not block.
	Sensors() map[string]string
	// Meanings returns the stored earlier meanings as this node knows them. It does not block.
	Meanings() meaning.Set
	// RetentionRules returns their document, or "" below feature.Version12. It does not block.
	RetentionRules() string
}

// useSensors brings the shard in line with the declarations, meanings and retention rules of the cluster. After an error, a later tick finds the
// same difference.
func (s *Shard) useSensors(ctx context.Context, now time.Time) {
	source, ok := s.rules.source.(sensorSource)
	if !ok || now.Before(s.rules.sensorsAfter) || len(s.sensorRequests(source)) == 0 {
		return
	}
	bounded, cancel := context.WithTimeout(ctx, sensorsTimeout)
	defer cancel()
	err := s.rules.source.Refresh(bounded) // a node that lags must not undo the change of an earlier leader
	for _, request := range s.sensorRequests(source) {
		if err == nil {
			err = s.request(ctx, request)
		}
	}
	if err != nil {
		s.rules.sensorsAfter = now.Add(sensorsRetry)
		s.logger.Debug("sensor declarations not applied yet", "err", err)
	}
}

func (s *Shard) sensorRequests(source sensorSource) (requests [][]byte) {
	if set := source.Meanings(); set != s.machine.Meanings() {
		requests = append(requests, machine.MeaningsRequest(set))
	}
	if texts := source.Sensors(); !maps.Equal(texts, s.machine.SensorDocuments()) {
		requests = append(requests, sensor.Request(texts))
	}
	if text := source.RetentionRules(); text != s.machine.RetentionRules() {
		requests = append(requests, keeping.RulesRequest(text))
	}
	return requests
}
