package session

import (
	"reflect"
	"slices"
	"testing"
)

func TestSessionsAreSelected(t *testing.T) {
	r := newRig(t)
	yes, no := true, false
	for _, id := range []string{"pump-1", "pump-2", "lamp"} {
		c := durable(id)
		c.Will = message("gone/"+id, "x")
		got := r.connect(c)
		r.ok(AppendSubscribe(nil, Ref{id, got.Epoch}, []Subscription{{Filter: "all/#", QoS: 1}}, nil))
		if id == "pump-2" {
			r.ok(AppendDisconnect(nil, Ref{id, got.Epoch}, false, 0, 3600*second, 0))
		}
	}
	brief := durable("brief")
	brief.Durable = false
	r.connect(brief)
	r.ok(AppendMessage(nil, message("all/x", "four"), nil, Key{}, false))
	for _, c := range []struct {
		q    Selection
		want []string
	}{
		{Selection{}, []string{"brief", "lamp", "pump-1", "pump-2"}},
		{Selection{After: "lamp"}, []string{"pump-1", "pump-2"}},
		{Selection{Prefix: "pump"}, []string{"pump-1", "pump-2"}},
		{Selection{Contains: "mp-2"}, []string{"pump-2"}},
		{Selection{Connected: &no}, []string{"pump-2"}},
		{Selection{Durable: &yes, Connected: &yes}, []string{"lamp", "pump-1"}},
		{Selection{Durable: &no}, []string{"brief"}},
		{Selection{Node: "n1"}, nil},
	} {
		ids := r.st.Clients(&c.q)
		slices.Sort(ids)
		var got []string
		for _, x := range r.st.Describe(nil, ids, &c.q) {
			got = append(got, x.Client)
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v selects %v, want %v", c.q, got, c.want)
		}
	}
	away := r.st.Describe(nil, []string{"pump-2", "nobody"}, &Selection{Whole: true})
	if len(away) != 1 || away[0].Queued != 1 || away[0].Ends != r.now+3600*second || len(away[0].Subs) != 1 || away[0].Will != nil {
		t.Errorf("a client that is away: %+v", away)
	}
	if here := r.st.Describe(nil, []string{"lamp"}, &Selection{Whole: true}); here[0].Will == nil || here[0].Will.Topic != "gone/lamp" {
		t.Errorf("a client with a will: %+v", here)
	}
}
