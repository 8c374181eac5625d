package meta

import (
	"encoding/json"
	"fmt"
)

// Guarded commits commands, all or none, if no other Guarded has been committed since the state by
// which they were judged; ErrVersion if one has. The rules of what is safe thus stay outside the log
// (package guard), and two operators still cannot both pass them.
type Guarded struct {
	Expect uint64 // State.Decisions
	// ID tells a repeat from a rival. Without one, the commands are routine: they yield to
	// decisions, and are none themselves.
	ID string
	// Table, unless 0, is a State.TableVersion that must still be the present one, with no move under way.
	Table    uint64
	Commands []Command
}

func (Guarded) kind() kind { return kindGuarded }

type guardedBody struct {
	Expect   uint64         `json:"expect"`
	ID       string         `json:"id,omitempty"`
	Table    uint64         `json:"table,omitempty"`
	Commands []innerCommand `json:"commands"`
}

type innerCommand struct {
	Kind kind            `json:"kind"`
	Body json.RawMessage `json:"body"`
}

// MarshalJSON implements json.Marshaler.
func (g Guarded) MarshalJSON() ([]byte, error) {
	out := guardedBody{Expect: g.Expect, ID: g.ID, Table: g.Table}
	for _, c := range g.Commands {
		body, err := json.Marshal(c)
		if err != nil {
			return nil, err
		}
		out.Commands = append(out.Commands, innerCommand{c.kind(), body})
	}
	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler.
func (g *Guarded) UnmarshalJSON(b []byte) error {
	var in guardedBody
	if err := json.Unmarshal(b, &in); err != nil {
		return err
	}
	*g = Guarded{Expect: in.Expect, ID: in.ID, Table: in.Table}
	for _, inner := range in.Commands {
		switch inner.Kind {
		case kindGuarded, kindInit, kindRegister, kindReplace: // the leader judges the last two, and would not see them here
			return fmt.Errorf("a command of kind %d cannot be guarded", inner.Kind)
		}
		c, err := decodeCommand(append([]byte{entryVersion, byte(inner.Kind), 0, 0, 0, 0}, inner.Body...))
		if err != nil {
			return err
		}
		g.Commands = append(g.Commands, c)
	}
	return nil
}

func applyGuarded(s *State, g Guarded) (*State, result) {
	switch {
	case g.ID != "" && g.ID == s.LastDecision:
		return s, result{} // a repeat
	case g.Expect != s.Decisions:
		return s, refuse(codeVersion, "%d decisions were made, expected %d", s.Decisions, g.Expect)
	case g.Table != 0 && (g.Table != s.TableVersion || len(s.Moves) > 0):
		return s, refuse(codeVersion, "replicas have started moving")
	}
	next := s
	for _, c := range g.Commands {
		var r result
		if next, r = apply(next, c); r.Code != codeOK {
			return s, r
		}
	}
	if g.ID == "" {
		return next, result{}
	}
	next = next.clone()
	next.Decisions++
	next.LastDecision = g.ID
	next.Version++
	return next, result{}
}
