package modbus

import (
	"cmp"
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
	if got, messages := readList(ansi, ListOptions{Encoding: "windows-1252"}); !reflect.DeepEqual(got, want) {
		t.Errorf("with its encoding, the list gives %+v: %s", got, messages)
	}
	if _, messages := readList(ansi, ListOptions{}); !strings.Contains(messages, "line 2 is not UTF-8") {
		t.Errorf("without its encoding: %s", messages)
	}
	for _, text := range []string{
		clean, "\ufeff" + clean, wide, "sep=;\r\n" + german, "Meter X,,,,\n,,,,\n" + clean + ",,,,\n",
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

func TestAmbiguousColumnsNeedADeclaration(t *testing.T) {
	for _, c := range []struct {
		text, question, column string
		want                   Sensor // of the first row
	}{
		{"Name,Address,Scalefactor\na,7,10\nb,8,0.1", "reads as 52\n", "Scalefactor=divisor", Sensor{Scale: "1/10"}},
		{"Name,Address,Scale factor\na,7,0.1", "reads as 5200\n", "Scale factor=divisor", Sensor{Scale: "10"}},
		{"Name,Address,Scale\na,7,10", "reads as 5200\n", "Scale=multiplier", Sensor{Scale: "10"}},
		{"Name,Address,Gain\na,7,10\nb,8,0.1", "reads as 5200\n", "Gain=multiplier", Sensor{Scale: "10"}},
		{"Name,Address,SF\na,7,-2", "reads as 5.2\n", "SF=exponent", Sensor{Scale: "0.01"}},
		{"Name,Address,SF\na,7,1\nb,8,0", "exponent", "SF=exponent", Sensor{Scale: "10"}},
		{"Name,Address,Scale factor\na,7,84", "in register 84", "Scale factor=factor-address", Sensor{ScaleFactor: "84"}},
		{"Name,Address,倍率\na,7,0.1\nb,8,1", "reads as 52\n", "倍率=multiplier", Sensor{Scale: "0.1"}},
		{"Name,Address,Offset\na,7,6", "added to each reading", "Offset=ignore", Sensor{}},
		{"Name,Address\na,0010\nb,000A", "address 16", "Address=hex", Sensor{Address: "0x0010"}},
		{"Name,Address\na,10\nb,0x20", "address 10", "Address=address", Sensor{Address: "10"}},
	} {
		options := ListOptions{Table: "input", Numbering: "0"}
		if got, messages := readList(c.text, options); got != nil || !strings.Contains(messages, c.question) || !strings.Contains(messages, c.column) {
			t.Errorf("%q gives %+v: %s", c.text, got, messages)
		}
		options.Columns.Set(c.column)
		want := Sensor{Name: "a", Table: "input", Address: cmp.Or(c.want.Address, "7"), Scale: c.want.Scale, ScaleFactor: c.want.ScaleFactor}
		if got, messages := readList(c.text, options); len(got) == 0 || got[0] != want {
			t.Errorf("%q with %s gives %+v: %s", c.text, c.column, got, messages)
		}
	}
}

func TestScalesOutsideAScaleColumn(t *testing.T) {
	options := ListOptions{Table: "input", Types: Declarations{"2": "int16*0.1"}}
	want := Sensor{Name: "a", Table: "input", Address: "7", Type: "int16", Scale: "0.1", Unit: "V"}
	for _, text := range []string{
		"Name,Address,Type,Unit\na,7,S16,0.1V",
		"Name,Address,Type,Format,Unit\na,7,S16,FIX1,V",
		"Name,Address,Data type,Unit\na,7,2,V",
		"Name,Address,Data type,Size,Unit,Resolution\na,7,RO,s16,0.1 V,0.1",
		"Name,Start,Type,Unit\na,7,S16,0.1V\nName,Start offset,Type,Unit\nrelative,1,S16,V",
		"Name,Address\nb,1\nAddress,Name,Type,Unit,Resolution\n7,a,S16,V,0.1",
	} {
		if got, messages := readList(text, options); len(got) == 0 || got[len(got)-1] != want {
			t.Errorf("%q gives %+v: %s", text, got, messages)
		}
	}
}
