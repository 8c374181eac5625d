package session

import (
	"slices"
	"strings"
	"testing"
)

func TestLevelIndexFollowsRetainedTopics(t *testing.T) {
	st := New()
	deep := strings.Repeat("x/", indexedLevelsMax+3)
	topics := []string{"cmnd/lamp/power", "cmnd/fan", "/site//pump", "devices/d/state", deep + "end"}
	for _, topic := range slices.Repeat(topics, 2) {
		st.retain(&Message{Topic: topic, Payload: []byte("on")})
	}
	for filter, want := range map[string]bool{
		"#": true, "cmnd/lamp/#": true, "cmnd/fan/#": true, "+/lamp/+": true, "/site//+": true, deep + "#": true,
		"cmnd/other/#": false, "+/other/#": false, "lamp/#": false, "tele/lamp/#": false,
	} {
		if got := st.MayRetain(AppendLevelKeys(nil, filter)); got != want {
			t.Errorf("MayRetain(%q) = %v, want %v", filter, got, want)
		}
	}
	st.Clear("d")
	for _, topic := range topics {
		st.retain(&Message{Topic: topic})
	}
	if len(st.retained.levels) != 0 || st.MayRetain(nil) {
		t.Errorf("without retained messages, the index has %v", st.retained.levels)
	}
}
