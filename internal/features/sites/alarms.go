package sites

import (
	"slices"
	"time"

	"github.com/sluice-iot/sluice/internal/lib/alarm"
)

// Alarms names the gateways that have been offline for longer than their limit. Only the leader of the meta group knows them.
func (s *Service) Alarms() (out []alarm.Alarm) {
	list := s.watched.Load()
	if list == nil {
		return nil
	}
	for i := range *list {
		if site := &(*list)[i]; slices.Contains(site.Alerts, causeOffline) {
			out = append(out, alarm.Newf(alarm.GatewayOffline, "gateway/"+site.ID,
				"gateway %s has been offline since %s", site.ID, site.LastContact.Time().UTC().Format(time.RFC3339)))
		}
	}
	alarm.Sort(out)
	return out
}
