package state

import "encoding/json"

// Value returns a value in the state of a shadow, for another component of the shard. A string loses its quotes, and an
// object or array is empty.
func (s *State) Value(id ID, path []string) (text string, ok bool) {
	d, err := s.load(id.key())
	if err != nil {
		return "", false
	}
	v := d.state
	for _, key := range path {
		v = v.find(key)
	}
	if v == nil {
		return "", false
	}
	if v.kind == scalar && (v.text[0] != '"' || json.Unmarshal([]byte(v.text), &text) != nil) {
		text = v.text
	}
	return text, true
}
