package state

import (
	"fmt"

	"github.com/sluice-iot/sluice/internal/lib/feature"
	"github.com/sluice-iot/sluice/shard/device"
	"github.com/sluice-iot/sluice/shard/device/targets"
)

// Retarget replaces the groups and the filter of a job by others that select the same devices. It is for a group that is renamed.
type Retarget struct {
	Number uint64
	Groups []string `json:",omitempty"`
	Where  string   `json:",omitempty"`
}

// Request is the change for the log.
func (r *Retarget) Request() []byte {
	return encode(device.Request(Kind, feature.Version12), opRetarget, r)
}

func (s *State) retarget(r *Retarget) error {
	j, _ := s.numbered(r.Number)
	if j == nil {
		return nil
	}
	set := j.Targets
	set.Groups = r.Groups
	set.Where = r.Where
	matcher, err := targets.Compile(set, j.Created)
	if err != nil {
		return fmt.Errorf("%w: targets of job %s: %w", device.ErrInvalid, j.ID, err)
	}
	j.Targets = set
	j.matcher = matcher
	return nil
}
