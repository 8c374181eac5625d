package quarantine

import "testing"

func TestQuarantineIsBounded(t *testing.T) {
	var q State
	for id := range uint64(400) {
		q.push(0, Message{ID: id + 1, Payload: make([]byte, 60<<10)})
	}
	if q.bytes > bytesMax || len(q.items) == 400 {
		t.Fatalf("%d bytes in %d messages, want at most %d bytes", q.bytes, len(q.items), bytesMax)
	}
	first := q.items[0].ID
	q.remove(first)
	q.remove(first + 2)
	if _, ok := q.find(first + 2); ok || q.items[0].ID != first+1 {
		t.Fatal("removed messages are still there")
	}
	for len(q.items) > 0 {
		q.drop(0)
	}
	if q.bytes != 0 {
		t.Fatalf("%d bytes without a message", q.bytes)
	}
}
