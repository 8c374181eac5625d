package guard

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/sluice-iot/sluice/cluster/meta"
	"github.com/sluice-iot/sluice/internal/control/rebalance"
)

// Kind is a sort of change, of which there is one at a time.
type Kind string

// The kinds. Move, Leave and Reshard show in the state of the meta group; the others are announced.
const (
	Move    Kind = "move"  // replicas move, or are about to
	Leave   Kind = "leave" // drained nodes give their replicas away
	Pause   Kind = "pause" // an operator holds moves back
	Upgrade Kind = "upgrade"
	Reshard Kind = "reshard"
	Backup  Kind = "backup"
	Restore Kind = "restore"
)

// documents is the kind of the meta group's documents that announce changes, each under the name of its Kind.
const documents = "changes"

// Change is something that takes long.
type Change struct {
	Kind  Kind      `json:"kind"`
	ID    string    `json:"id"`             // tells its owner from a rival
	What  string    `json:"what,omitempty"` // for people: "to 64 shards"
	Since time.Time `json:"since"`
	Until time.Time `json:"until,omitzero"` // it ends then unless it is renewed; zero: only with End
}

func (c *Change) String() string {
	text := string(c.Kind) + " is in progress"
	switch c.Kind {
	case Move, Leave:
		return c.What
	case Pause:
		return "moves are paused until " + c.Until.UTC().Format(time.RFC3339)
	case Upgrade:
		text = "an " + text
	case Reshard:
		text = "resharding is in progress"
	default:
		text = "a " + text
	}
	if c.What != "" {
		text += " (" + c.What + ")"
	}
	if !c.Since.IsZero() {
		text += " since " + c.Since.UTC().Format(time.RFC3339)
	}
	return text
}

// Refusal is what somebody is told who has to wait for the change.
func (c *Change) Refusal() error {
	remedy := "only one change can run at a time; `sluice cluster changes` shows when it has finished"
	switch {
	case c.Kind == Move:
		remedy = "only one change can run at a time; `sluice rebalance` waits for this one to finish"
	case c.Kind == Leave:
		remedy = "only one change can run at a time; `sluice rebalance` waits for this one to finish, `sluice drain NODE --cancel` cancels it"
	case c.Kind == Reshard && c.Until.IsZero():
		remedy = "only one change can run at a time; `sluice shards resize` waits for this one to finish, or cancels it with --cancel"
	case c.Kind == Pause:
		remedy = "`sluice rebalance` resumes them"
	case !c.Until.IsZero():
		remedy += fmt.Sprintf(". If its command is no longer running, it expires at %s, or you can end it with --end %s", c.Until.UTC().Format(time.RFC3339), c.Kind)
	}
	return &Refusal{Reason: c.String(), Remedy: remedy}
}

// Announced lists the changes that have begun with Begin and have not ended.
func Announced(st *meta.State, now time.Time) (out []Change) {
	texts := st.Settings[documents].Texts
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		var c Change
		_ = json.Unmarshal([]byte(texts[name]), &c) // one that cannot be read is under way all the same
		if c.Kind = Kind(name); c.Until.IsZero() || now.Before(c.Until) {
			out = append(out, c)
		}
	}
	return out
}

// Underway lists all changes.
func (v *View) Underway() []Change {
	st := v.State
	out := Announced(st, v.Now)
	if z := st.Resize; z != nil {
		out = append(out, Change{Kind: Reshard, What: fmt.Sprintf("from %d to %d shards", z.From, z.To)})
	}
	if leaving := v.leaving(); len(leaving) > 0 {
		left := 0
		for _, id := range leaving {
			left += st.Table.Held(id)
		}
		return append(out, Change{Kind: Leave, What: fmt.Sprintf("%d replicas are being moved off %s", left, list(leaving))})
	}
	moving := len(st.Moves)
	if Hold(st, v.Now) == rebalance.HoldNone {
		moving = max(moving, rebalance.LookAhead(st, v.away(), v.draining()).Underway)
	}
	if moving > 0 {
		out = append(out, Change{Kind: Move, What: fmt.Sprintf("replicas of %d shards are being moved", moving)})
	}
	return out
}

// Hold says which moves the changes under way hold back.
func Hold(st *meta.State, now time.Time) (h rebalance.Hold) {
	for _, c := range Announced(st, now) {
		switch c.Kind {
		case Reshard:
			return rebalance.HoldAll
		case Pause:
			h = rebalance.HoldBalancing
		}
	}
	return h
}

// excludes reports whether a change has to wait for one that is under way.
func excludes(underway, next Kind) bool {
	switch {
	case next == Pause:
		return false
	case underway == Pause:
		return next == Move || next == Leave // they would never end
	case underway == next:
		return true
	case underway == Backup:
		return next == Reshard || next == Restore
	case next == Backup: // it only reads, and asks whoever leads
		return underway == Reshard || underway == Restore
	}
	return true
}

// MayBegin refuses a change while another one is under way, and resharding while a node is away.
func (v *View) MayBegin(kind Kind) error {
	if err := v.alone(kind, func(*Change) bool { return false }); err != nil || kind != Reshard {
		return err
	}
	return v.allPresent()
}

// alone refuses a change if another one excludes it that is not its own.
func (v *View) alone(kind Kind, own func(*Change) bool) error {
	for _, c := range v.Underway() {
		if excludes(c.Kind, kind) && !own(&c) {
			return c.Refusal()
		}
	}
	return nil
}

// Begin announces a change, or renews the one with the same ID, and commits commands with that.
func (g *Guard) Begin(ctx context.Context, c Change, commands ...meta.Command) error {
	return g.Do(ctx, func(v *View) ([]meta.Command, error) {
		c.Since = v.Now.UTC().Truncate(time.Second)
		if old, ok := v.announced(c.Kind); ok && old.ID == c.ID {
			c.Since = old.Since
		} else if err := v.MayBegin(c.Kind); err != nil {
			return nil, err
		}
		text, err := json.Marshal(c)
		return append([]meta.Command{v.document(c.Kind, string(text))}, commands...), err
	})
}

// End takes the announcement back if it has that id, and commits commands before that.
func (g *Guard) End(ctx context.Context, kind Kind, id string, commands ...meta.Command) error {
	return g.Do(ctx, func(v *View) ([]meta.Command, error) {
		if c, ok := v.announced(kind); !ok || c.ID != id {
			return commands, nil
		}
		return append(slices.Clone(commands), v.document(kind, "")), nil
	})
}

func (v *View) announced(kind Kind) (Change, bool) {
	for _, c := range Announced(v.State, v.Now) {
		if c.Kind == kind {
			return c, true
		}
	}
	return Change{}, false
}

func (v *View) document(kind Kind, text string) meta.Command {
	return meta.SetDocument{Kind: documents, Expect: v.State.Settings[documents].Version, Name: string(kind), Text: text}
}
