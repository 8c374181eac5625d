package monitor

import (
	"testing"

	"github.com/sluice-iot/sluice/internal/features/alerts/rules"
	"github.com/sluice-iot/sluice/internal/protocol/edgeproto"
)

func TestRulesIgnoreTheInvalidValuesOfDeclaredSensors(t *testing.T) {
	a := analytics(t, high)
	a.Sensors = map[string]string{"probe": `{"sensor":"a","devices":"id = \"declared\"","error_codes":[850,-127]}`}
	r := newRig(t, DefaultConfig(), a)
	r.send("declared", 850)
	r.send("other", 850)
	r.expect("other health: r0+")

	r.restart()
	r.send("declared", 850)
	r.expect()
	if got := r.last().Readings; len(got) != 1 || got[0] != message("declared", 0, 850).Readings[0] {
		t.Errorf("forwarded %+v, want the unchanged error code", got)
	}

	r.send("declared", 101)
	r.expect("declared health: r0+")
	r.send("declared", -127) // an error code is no recovery
	r.expect()
	r.send("declared", 20)
	r.expect("declared health: r0")
}

func TestModelsIgnoreTheInvalidValuesOfDeclaredSensors(t *testing.T) {
	a := analytics(t)
	a.Models = []edgeproto.Model{trained(t)}
	a.Sensors = map[string]string{"probe": `{"sensor":"a","devices":"id = \"declared\"","error_codes":[850]}`}
	r := newRig(t, DefaultConfig(), a)
	for _, value := range []float64{0.1, -0.2, 850, 0.3, -0.1} {
		r.now += second
		r.process(message("declared", r.now, value, 0), message("other", r.now, value, 0))
	}
	r.expect("other model: m+")
}

func TestAPlannedValueAppliesAtItsTime(t *testing.T) {
	a := analytics(t, rules.Spec{Version: rules.CurrentVersion, Condition: high.Condition})
	a.Sensors = map[string]string{"plan": `{"sensor":"a","type":"planned"}`}
	r := newRig(t, DefaultConfig(), a)
	r.process(message("d", r.now+60*minute, 101))
	r.wait(59 * minute)
	r.expect()
	r.wait(2 * minute)
	r.expect("d health: r0+")
}

func TestAPlanSurvivesARestart(t *testing.T) {
	a := analytics(t, rules.Spec{Version: rules.CurrentVersion, Condition: high.Condition})
	a.Sensors = map[string]string{"plan": `{"sensor":"a","type":"planned"}`}
	r := newRig(t, DefaultConfig(), a)
	r.process(message("d", r.now+60*minute, 101), message("d", r.now+120*minute, 1))
	r.restart()
	r.wait(59 * minute)
	r.expect()
	r.wait(2 * minute)
	r.expect("d health: r0+")

	r.restart()
	r.wait(58 * minute)
	r.expect()
	r.wait(2 * minute)
	r.expect("d health: r0")
}

func TestAPlannedValueAppliesIfItsTimeCameDuringDowntime(t *testing.T) {
	a := analytics(t, rules.Spec{Version: rules.CurrentVersion, Condition: high.Condition})
	a.Sensors = map[string]string{"plan": `{"sensor":"a","type":"planned"}`}
	r := newRig(t, DefaultConfig(), a)
	r.process(message("d", r.now+60*minute, 101))
	r.restart()
	r.now += 90 * minute
	r.epoch++
	r.process()
	r.wait(minute)
	r.expect("d health: r0+")
}

func TestRulesIgnorePlannedValues(t *testing.T) {
	a := analytics(t, high)
	a.Sensors = map[string]string{"plan": `{"sensor":"a","type":"planned"}`}
	r := newRig(t, DefaultConfig(), a)
	r.process(message("d", r.now+600*minute, 101))
	r.expect()
	r.send("d", 101)
	r.expect("d health: r0+")
}
