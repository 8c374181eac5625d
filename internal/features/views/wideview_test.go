package views

import (
	"slices"
	"strings"
	"testing"
)

func TestInvalidViewsAreRefused(t *testing.T) {
	long := strings.Repeat("x", identifierMax+1)
	for _, c := range [][3]string{
		{"pumps", `{"columns":[{"sensor":"rpm"},{"attribute":"site"}],"devices":"group = \"pumps\""}`, ""},
		{"telemetry_pumps", `{"columns":[{"sensor":"rpm"}]}`, "reserved"},
		{"devices", `{"columns":[{"sensor":"rpm"}]}`, "reserved"},
		{long, `{"columns":[{"sensor":"rpm"}]}`, "63 bytes"},
		{"pumps", `{"columns":[{"sensor":"` + long + `"}]}`, "set a name"},
		{"pumps", `{"columns":[{"sensor":"time"}]}`, "already has a column"},
		{"pumps", `{"columns":[{"sensor":"a"},{"attribute":"a"}]}`, "already has a column"},
		{"pumps", `{"columns":[{"sensor":"a","attribute":"b"}]}`, "either"},
		{"pumps", `{"columns":[{"sensor":"a\u0000","name":"a"}]}`, "control"},
		{"pumps", `{"columns":[{"sensor":"a","type":"int); drop"}]}`, "use number"},
		{"pumps", `{"columns":[{"attribute":"site"}]}`, "at least one sensor"},
		{"pumps", `{"columns":[{"sensor":"a"}],"devices":"group ="}`, "devices"},
	} {
		_, err := Decode(map[string]string{c[0]: c[1]})
		if (err == nil) != (c[2] == "") || err != nil && !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s %s: got %v, want %q", c[0], c[1], err, c[2])
		}
	}
}

func TestDraftHasValidDistinctNames(t *testing.T) {
	var d Draft
	for _, reading := range [][2]string{
		{"Motor.Temp", Number}, {"motor_temp", Number}, {"time", Number}, {"2nd{phase=a}", Number},
		{"mode", Text}, {"mode", Boolean}, {"on", Boolean}, {strings.Repeat("ü", 40), Number},
	} {
		d.AddSensor(reading[0], reading[1])
	}
	d.AddAttribute("mode")
	d.AddAttribute("site")
	var got []string
	for _, c := range d.Columns() {
		got = append(got, c.WithDefaults().Name+" "+c.Type)
	}
	want := []string{
		"_2nd_phase_a number", "motor_temp number", "mode text", "motor_temp_2 number", "on boolean", "time_2 number",
		strings.Repeat("ü", 29) + " number", "site text",
	}
	if err := (View{Columns: d.Columns()}).Validate(); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, want %q: %v", got, want, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(`{"columns":[{"sensor":"rpm"},{"attribute":"site"}],"devices":"group = \"pumps\""}`)
	f.Fuzz(func(t *testing.T, text string) {
		if views, err := Decode(map[string]string{"pumps": text}); (err == nil) != (len(views) == 1) {
			t.Errorf("got %v and %v", views, err)
		}
	})
}
