package baseline

import (
	"fmt"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

var pumpSensors = []string{"flow", "pressure", "current", "ambient", "vibration", "running", "setpoint", "flow_copy", "energy"}

const (
	flow = iota
	pressure
	current
	ambient
	vibration
	running
	setpoint
	flowCopy
	energy
)

// pump simulates a machine whose load wanders. It has a daily cycle of 288 rows, a switch, a constant, a duplicate and a counter.
func pump(seed uint64, n int) (rows [][]float64) {
	r := rand.New(rand.NewPCG(seed, 1))
	load, total := 0.0, 1e6*float64(seed)
	for i := range n {
		load = 0.9*load + 0.44*r.NormFloat64()
		f := 50 + 5*load + 0.3*r.NormFloat64()
		total += 2 + 0.05*r.NormFloat64()
		rows = append(rows, []float64{
			f, 3 + 0.4*load + 0.03*r.NormFloat64(), 12 + load + 0.08*r.NormFloat64(),
			20 + 5*math.Sin(2*math.Pi*float64(i)/288) + 0.1*r.NormFloat64(), 1 + 0.1*r.NormFloat64(),
			float64(i / 40 % 2), 60, f, total,
		})
	}
	return rows
}

func mustTrain(tb testing.TB, sensors []string, runs ...[][]float64) *Model {
	tb.Helper()
	m, err := Train(sensors, runs)
	if err != nil {
		tb.Fatal(err)
	}
	return m
}

// firstAlert returns the first abnormal row, or -1.
func firstAlert(m *Model, rows [][]float64) (int, Result) {
	for i := range rows {
		if r := m.Score(rows[:i+1]); r.Score > 1 {
			return i, r
		}
	}
	return -1, Result{}
}

func expectHealthy(t *testing.T, m *Model, rows [][]float64) {
	t.Helper()
	if i, r := firstAlert(m, rows); i >= 0 {
		t.Errorf("false alert in row %d: score %.2f, %v", i, r.Score, r.Contributions)
	}
}

// expectFault adds offset to a sensor from row 200 on, and expects an alert that names it first.
func expectFault(t *testing.T, m *Model, rows [][]float64, sensor int, offset float64) {
	t.Helper()
	for _, row := range rows[200:] {
		row[sensor] += offset
	}
	if i, r := firstAlert(m, rows); i < 200 || r.Contributions[0].Sensor != m.Sensors()[sensor] {
		t.Errorf("%s is off by %v from row 200: alert in row %d, %v", m.Sensors()[sensor], offset, i, r.Contributions)
	}
}

func punch(rows [][]float64, share float64) [][]float64 {
	r := rand.New(rand.NewPCG(7, 7))
	for _, row := range rows {
		for j := range row {
			if r.Float64() < share {
				row[j] = math.NaN()
			}
		}
	}
	return rows
}

func TestHealthyRowsRaiseNoAlert(t *testing.T) {
	m := mustTrain(t, pumpSensors, pump(1, 3000))
	expectHealthy(t, m, pump(2, 10_000))
	if want := (Summary{Rows: 3000, Counters: []string{"energy"}}); !reflect.DeepEqual(m.Summary(), want) {
		t.Errorf("summary is %+v, want %+v", m.Summary(), want)
	}
}

func TestFaultsAreFoundAndNamed(t *testing.T) {
	m, r := mustTrain(t, pumpSensors, pump(1, 3000)), rand.New(rand.NewPCG(3, 3))
	for name, c := range map[string]struct {
		sensor, delayMax int
		fault            func(value float64, age int) float64
		text             string
	}{
		"offset within the usual range": {pressure, 5, func(v float64, _ int) float64 { return v + 0.3 }, "pressure is"},
		"offset within the noise":       {current, 64, func(v float64, _ int) float64 { return v - 0.12 }, "current averages"},
		"drift":                         {current, 150, func(v float64, age int) float64 { return v + 0.001*float64(age) }, "over 64 rows"},
		"frozen":                        {pressure, 20, func(float64, int) float64 { return 3 }, "pressure is 3 "},
		"spike":                         {vibration, 0, func(v float64, age int) float64 { return v + 9*float64(1/(age+1)) }, "vibration is"},
		"noise":                         {ambient, 64, func(v float64, _ int) float64 { return v + 0.3*r.NormFloat64() }, "ambient fluctuates"},
		"beyond a cycle":                {ambient, 100, func(v float64, _ int) float64 { return v + 12 }, "ambient is"},
		"constant changes":              {setpoint, 2, func(float64, int) float64 { return 65 }, "setpoint is 65 (expected 60)"},
		"duplicate differs":             {flowCopy, 2, func(v float64, _ int) float64 { return v + 10 }, "flow_copy is"},
		"counter runs fast":             {energy, 5, func(v float64, age int) float64 { return v + float64(age) }, "per row (expected 2"},
		"switch chatters":               {running, 64, func(_ float64, age int) float64 { return float64(age % 2) }, "running fluctuates"},
	} {
		t.Run(name, func(t *testing.T) {
			const onset = 300
			rows := pump(4, onset+200)
			for age, row := range rows[onset:] {
				row[c.sensor] = c.fault(row[c.sensor], age)
			}
			i, result := firstAlert(m, rows)
			if i < onset || i > onset+c.delayMax {
				t.Fatalf("first alert in row %d, want %d to %d", i, onset, onset+c.delayMax)
			}
			if first := result.Contributions[0]; first.Sensor != pumpSensors[c.sensor] || !strings.Contains(first.String(), c.text) || first.Share < 0.5 {
				t.Errorf("contributions are %v, want %s first with %q", result.Contributions, pumpSensors[c.sensor], c.text)
			}
		})
	}
}

func TestFrozenSensorIsFoundWithoutARelatedOne(t *testing.T) {
	// ambient is rounded, and saturates for a part of each day.
	coarse := func(rows [][]float64, highest float64) [][]float64 {
		for _, row := range rows {
			row[ambient] = min(math.Round(row[ambient]*5)/5, highest)
		}
		return rows
	}
	m := mustTrain(t, pumpSensors, coarse(pump(1, 3000), 23))
	expectHealthy(t, m, coarse(pump(2, 3000), 23))
	for sensor, value := range map[int]float64{vibration: 1.01, ambient: 19.2} {
		rows := coarse(pump(3, 450), 23)
		for _, row := range rows[150:] {
			row[sensor] = value
		}
		i, r := firstAlert(m, rows)
		if want := fmt.Sprintf("%s is frozen at %v for", pumpSensors[sensor], value); i < 150 || i > 200 || !strings.HasPrefix(r.Contributions[0].String(), want) {
			t.Errorf("alert in row %d for %v, want %q", i, r.Contributions, want)
		}
		if r := m.Score(rows); r.Score <= 1 || checkResult(r) != nil {
			t.Errorf("%s is still frozen, but the result is %+v", pumpSensors[sensor], r)
		}
	}
}

func TestExpectedValuesAreThoseWithoutTheFaults(t *testing.T) {
	m, healthy, rows := mustTrain(t, pumpSensors, pump(1, 3000)), pump(5, 200), pump(5, 200)
	last := rows[len(rows)-1]
	last[pressure] += 4
	last[current] -= 6
	got := m.Score(rows).Contributions
	if len(got) != 2 || math.Abs(got[0].Share+got[1].Share-1) > 1e-9 {
		t.Fatalf("contributions are %+v, want pressure and current", got)
	}
	for _, c := range got {
		j := slices.Index(pumpSensors, c.Sensor)
		if want := healthy[len(rows)-1][j]; c.Value != last[j] || math.Abs(c.Expected-want) > 0.04*want {
			t.Errorf("%v, want value %v and about %v expected", c, last[j], want)
		}
	}
}

func TestBothOfAPairAreNamed(t *testing.T) {
	pair := func(rows [][]float64) [][]float64 {
		for i := range rows {
			rows[i] = rows[i][:2]
		}
		return rows
	}
	m, rows := mustTrain(t, pumpSensors[:2], pair(pump(1, 3000))), pair(pump(2, 300))
	for _, row := range rows[200:] {
		row[pressure] += 0.2
	}
	if _, r := firstAlert(m, rows); len(r.Contributions) != 2 || r.Contributions[0].Share != 0.5 {
		t.Errorf("contributions are %+v, want equal shares: nothing tells which sensor is wrong", r.Contributions)
	}
}

func TestAlertLastsAsLongAsItsFault(t *testing.T) {
	m, rows := mustTrain(t, pumpSensors, pump(1, 3000)), pump(6, 1500)
	for _, row := range rows[200:1200] {
		row[pressure] += 0.3
	}
	for i := 205; i < 1200; i++ {
		if r := m.Score(rows[:i+1]); r.Clear {
			t.Fatalf("row %d is clear during the fault, with score %.2f", i, r.Score)
		}
	}
	if r := m.Score(rows[:1200+m.Window()]); !r.Clear {
		t.Errorf("score %.2f is not clear a window after the fault", r.Score)
	}
	if r := m.Score(append(rows, slices.Repeat([]float64{math.NaN()}, len(pumpSensors)))); r.Clear {
		t.Error("a row without values is clear")
	}
}

func TestMissingValues(t *testing.T) {
	for _, share := range []float64{0, 0.3} {
		m := mustTrain(t, pumpSensors, punch(pump(1, 3000), share))
		expectHealthy(t, m, pump(2, 1500))
		expectHealthy(t, m, punch(pump(2, 1500), 0.3))
		expectFault(t, m, punch(pump(3, 300), 0.3), pressure, 0.3)
		for j := range pumpSensors {
			rows := pump(3, 300)
			for _, row := range rows[100:] {
				row[j] = math.NaN()
			}
			expectHealthy(t, m, rows)
		}
	}
}

func TestGapsAndResetsAreNoFault(t *testing.T) {
	m, rows := mustTrain(t, pumpSensors, pump(1, 3000)), pump(2, 1000)
	for i := 800; i < len(rows); i++ {
		rows[i][energy] = 2 * float64(i-800)
	}
	expectHealthy(t, m, slices.Delete(rows, 300, 460))
}

func TestOddTrainingRowsDoNotHideFaults(t *testing.T) {
	rows := pump(1, 3000)
	rows[10][pressure], rows[2000][pressure], rows[5][current] = -9999, 1e300, math.Inf(1)
	for i, row := range rows {
		row[running] = 0
		if i >= 700 && i < 706 {
			row[running] = 1
		}
	}
	m := mustTrain(t, pumpSensors, rows)
	if m.Summary().Outliers != 2 {
		t.Errorf("%d outliers, want 2", m.Summary().Outliers)
	}
	idle := func() [][]float64 {
		rows := pump(2, 300)
		for _, row := range rows {
			row[running] = 0
		}
		return rows
	}
	expectFault(t, m, idle(), pressure, 0.3)
	expectFault(t, m, idle(), running, 1)
}

func TestFleetModelFitsANewDevice(t *testing.T) {
	device := func(seed uint64, n int) [][]float64 {
		rows, offset := pump(seed, n), 0.02*rand.New(rand.NewPCG(seed, 2)).NormFloat64()
		for _, row := range rows {
			row[pressure] += offset
		}
		return rows
	}
	for _, length := range []int{12, 300} {
		var runs [][][]float64
		for seed := range uint64(30) {
			// The devices start at different times of the day.
			runs = append(runs, device(seed, length+10*int(seed))[10*seed:])
		}
		m := mustTrain(t, pumpSensors, runs...)
		for seed := range uint64(5) {
			expectHealthy(t, m, device(100+seed, 300))
		}
		expectFault(t, m, device(100, 300), pressure, 0.5)
	}
}

func TestInvalidTrainingDataIsExplained(t *testing.T) {
	silent := pump(1, 200)
	for _, row := range silent[3:] {
		row[ambient] = math.NaN()
	}
	many := make([]string, SensorsMax+1)
	for _, c := range []struct {
		sensors []string
		runs    [][][]float64
		want    string
	}{
		{pumpSensors, nil, "at least 100 rows are needed for 9 sensors, but there are 0"},
		{pumpSensors, [][][]float64{pump(1, 60), pump(2, 39)}, "but there are 99"},
		{pumpSensors, slices.Repeat([][][]float64{pump(1, 2)}, 100), "fewer than 5 rows"},
		{pumpSensors, [][][]float64{silent}, `sensor "ambient" has 3 usable values, but at least 20`},
		{pumpSensors[:2], [][][]float64{pump(1, 200)}, "row 1 has 9 values for 2 sensors"},
		{pumpSensors, slices.Repeat([][][]float64{pump(1, 2000)}, 600), "1200000 rows exceed the limit of 1111111"},
		{[]string{"a", "a"}, nil, `"a" is listed twice`},
		{nil, nil, "1 to 256 sensors, not 0"},
		{many, nil, "not 257"},
	} {
		if _, err := Train(c.sensors, c.runs); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("error is %v, want %q", err, c.want)
		}
	}
}

// Whatever the rows, a trained model can be stored, and scores are finite and depend only on the last Window() rows.
func TestAnyRowsGiveAUsableModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		sensors := []string{"a", "b", "c", "d"}[:rapid.IntRange(1, 4).Draw(t, "sensors")]
		r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		special := []float64{math.NaN(), math.Inf(-1), math.MaxFloat64, -1e200, 1e-310, 0}
		generate := func(n int) (rows [][]float64) {
			for range n {
				rows = append(rows, make([]float64, len(sensors)))
			}
			for j := range sensors {
				kind, scale := r.IntN(6), []float64{1, 1, 1e-99, 1e-120, 1e15, 1e99}[r.IntN(6)]
				odd := []float64{0, 0.004, 0.3}[r.IntN(3)]
				for i, row := range rows {
					row[j] = scale * []float64{r.NormFloat64(), 7, float64(i), float64(i % 2), row[0], float64(i / (n - 1))}[kind]
					if r.Float64() < odd {
						row[j] = special[r.IntN(len(special))]
					}
				}
			}
			return rows
		}
		m, err := Train(sensors, [][][]float64{generate(rapid.IntRange(200, 600).Draw(t, "rows"))})
		if err != nil {
			t.Fatal(err)
		}
		data, _ := m.MarshalBinary()
		loaded, err := Load(data)
		if err != nil || !reflect.DeepEqual(loaded, m) {
			t.Fatalf("the loaded model differs: %v", err)
		}
		rows := generate(m.Window() + 20)
		result := m.Score(rows)
		if err := checkResult(result); err != nil {
			t.Fatal(err)
		}
		if short := m.Score(rows[len(rows)-m.Window():]); !reflect.DeepEqual(short, result) {
			t.Fatalf("%+v from one window, %+v from all rows", short, result)
		}
	})
}

func BenchmarkScore(b *testing.B) {
	m, rows := mustTrain(b, pumpSensors, pump(1, 3000)), pump(2, 100)
	for b.Loop() {
		m.Score(rows)
	}
}

func BenchmarkTrain(b *testing.B) {
	rows := pump(1, 100_000)
	for b.Loop() {
		mustTrain(b, pumpSensors, rows)
	}
}
