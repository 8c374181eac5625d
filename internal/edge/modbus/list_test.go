package modbus

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

func readList(text string, o ListOptions) (sensors []Sensor, messages string) {
	devices, err := ReadList(strings.NewReader(text), Device{Device: "d"}, o, func(w string) { messages += w + "\n" })
	for _, d := range devices {
		sensors = append(sensors, d.Sensors...)
	}
	return sensors, fmt.Sprint(messages, err)
}

func TestListAsSpreadsheetsSaveIt(t *testing.T) {
	const clean = "Name,Register,Data type,Scale,Unit\nVorlauf Süd,40001,S16,0.1,°C\nPower,30005,REAL,1,-\n"
	german := strings.NewReplacer(",", ";", ".", ",", "\n", "\r\n").Replace(clean)
	ansi, _ := charmap.Windows1252.NewEncoder().String(german)
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(strings.ReplaceAll(clean, ",", "\t"))
	want := []Sensor{{Name: "Vorlauf_Süd", Register: "40001", Type: "int16", Scale: "0.1", Unit: "°C"}, {Name: "Power", Register: "30005", Type: "float32"}}
	for _, text := range []string{
		clean, "\ufeff" + clean, ansi, wide, "sep=;\r\n" + german, "Meter X,,,,\n,,,,\n" + clean + ",,,,\n",
		strings.ReplaceAll(clean, "40001", "40001.0"), strings.ReplaceAll(clean, "\n", "\r"), strings.ReplaceAll(clean, ",", " , "), strings.NewReplacer("40001", `"40,001"`, "30005", "30005-30006").Replace(clean),
	} {
		if got, messages := readList(text, ListOptions{}); !reflect.DeepEqual(got, want) || strings.Contains(messages, "skipped") {
			t.Errorf("%q gives %+v: %s", text, got, messages)
		}
	}
}

func TestListConventions(t *testing.T) {
	for _, c := range []struct {
		text    string
		options ListOptions
		want    Sensor
		message string
	}{
		{"Signal Name,Address,Gain\nP,32080,1000", ListOptions{Table: "holding"}, Sensor{Name: "P", Table: "holding", Address: "32080", Scale: "1/1000"}, "count from 0"},
		{"Description,Address (hex),FC,Bits\nmode,001A,04,4..7", ListOptions{Numbering: "1"}, Sensor{Name: "mode", Table: "input", Address: "25", Bits: "4..7"}, "<nil>"},
		{"Name,Address,SF,Type\nW,40084,W_SF,int16\nW_SF,40085,,sunssf", ListOptions{}, Sensor{Name: "W", Register: "40084", Type: "int16", ScaleFactor: "40085"}, "Modicon"},
		{"Name,Address,Type\na,40001,BCD\nb,40002,", ListOptions{}, Sensor{Name: "b", Register: "40002"}, `line 2 skipped ("a"): type is "BCD"`},
		{"Name,Address,Words\na,40001,2", ListOptions{}, Sensor{}, "its length is 2"},
		{"Name;Address;Gain\na;40001;1.000", ListOptions{}, Sensor{}, "1,000"},
		{"Name,Address\na,1", ListOptions{}, Sensor{}, "--table"},
		{"PK\x03\x04", ListOptions{}, Sensor{}, "save its sheet as CSV"},
	} {
		if got, messages := readList(c.text, c.options); append(got, Sensor{})[0] != c.want || !strings.Contains(messages, c.message) {
			t.Errorf("%q gives %+v: %s", c.text, got, messages)
		}
	}
}
