package meta

import (
	"maps"
	"slices"

	"github.com/sluice-iot/sluice/cluster/placement"
	"github.com/sluice-iot/sluice/telemetry"
)

// ShardsMax bounds the number of shards.
const ShardsMax = 4096

// Phase is how far a change of the number of shards has come. Package reshard has what happens in each.
type Phase string

// The phases, in their order. Undoing follows Pausing or Copying, and leads back to Preparing.
const (
	Preparing Phase = "preparing"
	Pausing   Phase = "pausing"
	Copying   Phase = "copying"
	Switching Phase = "switching" // State.Shards is the new number, and there is no way back
	Undoing   Phase = "undoing"
	Ended     Phase = "" // only in StepResize
)

// Resize is a change of the number of shards that is under way.
type Resize struct {
	From  uint32 `json:"from"`
	To    uint32 `json:"to"`
	Phase Phase  `json:"phase"`
	// Attempt is a new number whenever Preparing or Pausing begins; from Pausing on it is greater than any that a shard knows.
	Attempt  uint64 `json:"attempt"`
	Failures int    `json:"failures,omitempty"` // attempts that were undone
	Why      string `json:"why,omitempty"`      // the latest one was
	Canceled bool   `json:"canceled,omitempty"` // there is no further one
}

// Paused reports whether nodes hold back what they would send to shards. z may be nil.
func (z *Resize) Paused() bool {
	return z != nil && (z.Phase == Pausing || z.Phase == Copying || z.Phase == Switching)
}

// ResizeFailuresMax attempts are made: each of them pauses the cluster.
const ResizeFailuresMax = 5

// BeginResize begins to change the number of shards. Added are the places of those that the table lacks.
type BeginResize struct {
	From  uint32          `json:"from"`
	To    uint32          `json:"to"`
	Added placement.Table `json:"added,omitempty"`
}

// StepResize goes from one phase to the next; ErrVersion unless the attempt is in that phase.
type StepResize struct {
	Attempt uint64 `json:"attempt"`
	From    Phase  `json:"from"`
	To      Phase  `json:"to"`
	Why     string `json:"why,omitempty"`   // for Undoing
	Above   uint64 `json:"above,omitempty"` // for Pausing: the latest attempt that a shard knows
}

// CancelResize gives the change up, unless it is Switching.
type CancelResize struct{}

func (BeginResize) kind() kind  { return kindBeginResize }
func (StepResize) kind() kind   { return kindStepResize }
func (CancelResize) kind() kind { return kindCancelResize }

// Past is what a cluster that is restored takes over of the changes of its number of shards.
type Past struct {
	Merged  uint32   `json:"merged,omitempty"` // shards without devices, behind the others
	Resizes uint64   `json:"resizes,omitempty"`
	Earlier []uint32 `json:"earlier,omitempty"`
}

// Groups is the number of shards with those that have no devices any more.
func (m *Meta) Groups() uint32 { return uint32(len(m.State().Table)) }

// Resized reports whether the number of shards has ever changed.
func (s *State) Resized() bool { return len(s.Earlier) > 0 }

func applyBeginResize(s *State, c BeginResize) (*State, result) {
	switch z := s.Resize; {
	case z != nil && z.From == c.From && z.To == c.To && !z.Canceled:
		return s, result{} // a repeat
	case z != nil:
		return s, refuse(codeVersion, "the number of shards is changing from %d to %d", z.From, z.To)
	case c.From != s.Shards:
		return s, refuse(codeVersion, "there are %d shards, expected %d", s.Shards, c.From)
	case c.To == 0 || c.To > ShardsMax || c.To == c.From || len(c.Added) != max(0, int(c.To)-len(s.Table)):
		return s, refuse(codeInvalid, "%d shards instead of %d, with %d added to a table of %d", c.To, c.From, len(c.Added), len(s.Table))
	}
	next := s.clone()
	next.Seeds = map[telemetry.ShardID][]string{}
	maps.Copy(next.Seeds, s.Seeds)
	for i, p := range c.Added {
		id, peers := telemetry.ShardID(len(s.Table)+i), s.PeersOf(p.Replicas)
		if len(slices.Compact(slices.Sorted(slices.Values(peers)))) != len(p.Replicas) || !p.Has(p.Preferred) {
			return s, refuse(codeInvalid, "shard %d on %v, led by %q", id, p.Replicas, p.Preferred)
		}
		next.Seeds[id] = peers
	}
	next.Table = slices.Concat(s.Table, c.Added)
	next.TableVersion++
	next.Resizes++
	next.Version++
	next.Resize, next.ResizeFailed = &Resize{From: c.From, To: c.To, Phase: Preparing, Attempt: next.Version}, ""
	return next, result{}
}

// steps are the phases that may follow each.
var steps = map[Phase][]Phase{Preparing: {Pausing}, Pausing: {Copying, Undoing}, Copying: {Switching, Undoing}, Switching: {Ended}, Undoing: {Preparing}}

func applyStepResize(s *State, c StepResize) (*State, result) {
	if s.Resize == nil || s.Resize.Attempt != c.Attempt || s.Resize.Phase != c.From {
		return s, refuse(codeVersion, "resize attempt %d is not in phase %s", c.Attempt, c.From)
	}
	if !slices.Contains(steps[c.From], c.To) {
		return s, refuse(codeInvalid, "%q does not follow %q", c.To, c.From)
	}
	next, z := s.clone(), *s.Resize
	next.Version++
	next.Resize, z.Phase = &z, c.To
	switch c.To {
	case Pausing:
		z.Attempt, next.Seeds = max(next.Version, c.Above+1), nil // every group has begun
	case Switching:
		next.Shards = z.To
		if !slices.Contains(s.Earlier, z.From) {
			next.Earlier = append(slices.Clone(s.Earlier), z.From)
		}
	case Undoing:
		z.Failures, z.Why = z.Failures+1, c.Why
	case Preparing:
		if z.Attempt = next.Version; z.Canceled {
			next.Resize = nil
		} else if z.Failures >= ResizeFailuresMax {
			next.Resize, next.ResizeFailed = nil, z.Why
		}
	case Ended:
		next.Resize = nil
	}
	return next, result{}
}

func applyCancelResize(s *State) (*State, result) {
	if s.Resize == nil || s.Resize.Canceled {
		return s, result{}
	}
	next, z := s.clone(), *s.Resize
	next.Version++
	switch z.Phase {
	case Switching:
		return s, refuse(codeVersion, "the cluster has already switched to %d shards: let the resize finish, then resize it again", z.To)
	case Preparing:
		next.Resize = nil
	default:
		z.Phase, z.Canceled, next.Resize = Undoing, true, &z
	}
	return next, result{}
}
