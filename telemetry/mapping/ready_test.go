package mapping

import (
	"bytes"
	"flag"
	"os"
	"testing"
)

var update = flag.Bool("update", false, "write the golden files anew")

// TestReadyMapsReadRealPayloads reads recorded and documented messages with each map that comes with the
// program. testdata/NAME.golden is what a person sees.
func TestReadyMapsReadRealPayloads(t *testing.T) {
	for _, name := range ReadyNames() {
		t.Run(name, func(t *testing.T) {
			text, err := Ready(name)
			if err != nil {
				t.Fatal(err)
			}
			m := New(nil)
			if err := m.Set(map[string]string{name: text}); err != nil {
				t.Fatal(err)
			}
			f, err := os.Open("testdata/" + name + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			var got bytes.Buffer
			for msg, err := range Recording(f, 1_767_225_600_000_000) {
				if err != nil {
					t.Fatal(err)
				}
				e := m.Explain(msg)
				if err := e.Write(&got); err != nil {
					t.Fatal(err)
				}
			}
			golden := "testdata/" + name + ".golden"
			if *update {
				if err := os.WriteFile(golden, got.Bytes(), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got.Bytes(), want) {
				t.Errorf("got:\n%s\nwant:\n%s", got.Bytes(), want)
			}
		})
	}
}

func TestReadyMapsGoTogether(t *testing.T) {
	all := map[string]string{}
	for _, name := range ReadyNames() {
		all[name], _ = Ready(name)
	}
	if err := Check(all); err != nil {
		t.Error(err)
	}
}
