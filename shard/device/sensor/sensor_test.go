package sensor

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckNamesTheCause(t *testing.T) {
	for text, want := range map[string]string{
		`{}`:                                           "sensor must be",
		`{"sensor":"a","type":"counter"}`:              "use lifetime_counter",
		`{"sensor":"a","modulus":256}`:                 "requires the type",
		`{"sensor":"a","min":1,"max":0}`:               "greater than max",
		`{"sensor":"a","interval":"15"}`:               "interval is",
		`{"sensor":"a","devices":"battery<5"}`:         "devices, character 1",
		`{"sensor":"taken"}`:                           "the setting first",
		`{"sensor":"taken","devices":"group = \"g\""}`: "<nil>",
	} {
		err := Check(map[string]string{"first": `{"sensor":"taken"}`, "new": text}, "new")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestSpecificDeclarationsComeFirst(t *testing.T) {
	var r Registry
	err := r.Use(map[string]string{
		"a": `{"sensor":"*"}`, "b": `{"sensor":"*wh"}`, "c": `{"sensor":"kwh"}`, "d": `{"sensor":"kwh","devices":"id = \"x\""}`,
		"e": `{"sensor":"other"}`, "f": `{"sensor":"kwh","type":"of a later release"}`,
	})
	var got []string
	for _, d := range r.For([]string{"kwh{phase=a}"}) {
		got = append(got, d.Sensor+d.Devices)
	}
	if err == nil || strings.Join(got, ",") != `kwhid = "x",kwh,*wh,*` {
		t.Errorf("got %q and the error %v", got, err)
	}
}

func TestErrorCodesMatch32BitFloats(t *testing.T) {
	d := Declaration{ErrorCodes: []float64{327.67}}
	if d.Allows(327.67) || d.Allows(float64(float32(327.67))) || !d.Allows(327.66) {
		t.Error("the error code is not told from a reading")
	}
}
