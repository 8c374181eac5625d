package session

import "testing"

// TestDeadlinesComeBackWithTheClock: a leader's clock was a day ahead when a client left.
func TestDeadlinesComeBackWithTheClock(t *testing.T) {
	r := newRig(t)
	c := durable("c")
	c.Will, c.WillDelay = message("gone", "c"), 10*second
	got := r.connect(c)
	right := r.now
	r.now += 86400 * second
	r.ok(AppendDisconnect(nil, Ref{"c", got.Epoch}, true, 0, 3600*second, 0))
	r.now = right
	r.st.PutBack(r.now, second)
	if r.st.Now() != right || r.st.NextDue() != right+10*second {
		t.Fatalf("now %d, next due %d, want %d and 10 s later", r.st.Now(), r.st.NextDue(), right)
	}
	r.now += 11 * second
	r.ok(AppendTick(nil))
	if w := r.st.Wills(); len(w) != 1 {
		t.Errorf("wills %v, want that of c", w)
	}
	r.now += 3600 * second
	r.ok(AppendTick(nil))
	if n := r.st.Counts().Sessions; n != 0 {
		t.Errorf("%d sessions after the expiry", n)
	}
}
