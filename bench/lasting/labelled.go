package lasting

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/sluice-iot/sluice/bench/nab"
)

// Labelled is a recording whose faults are known.
type Labelled struct {
	*Recording
	Faulty []bool // by row
	Train  int    // rows at the beginning that are not scored
}

// Set is the labelled recordings of one source.
type Set struct {
	Name       string
	Recordings []Labelled
}

const skabTrain = 400 // rows, by the convention of that benchmark

// LoadLabelled reads dir/labelled/*.tar.xz and dir/tep/*.tar.xz. Each folder in an archive is a set. Its CSV files have the time in
// Unix seconds, sensors, and a column named label; later columns are ignored. A name that ends in _trainN excludes N rows from scoring.
// The last set is the corpus in dir/nab.
func LoadLabelled(dir string) ([]Set, *nab.Corpus, error) {
	source, err := nab.OpenDir(filepath.Join(dir, "nab"))
	if err != nil {
		return nil, nil, err
	}
	corpus, err := nab.Load(source)
	if err != nil {
		return nil, nil, err
	}
	sets, err := loadSets(dir)
	return append(sets, setOfNAB(corpus)), corpus, err
}

// InAlertMax is the value of Events.InAlertPercent above which tuning adds a penalty. The labels of the flow rig count the recovery from a fault as healthy.
func (s Set) InAlertMax() float64 {
	if s.Name == "cranfield" {
		return 10
	}
	return 5
}

func loadSets(dir string) (sets []Set, err error) {
	for _, folder := range []string{"labelled", "tep"} {
		entries, err := os.ReadDir(filepath.Join(dir, folder))
		if err != nil {
			return nil, fmt.Errorf("list recordings: %w", err)
		}
		for _, e := range entries {
			if !strings.HasSuffix(e.Name(), ".tar.xz") {
				continue
			}
			if sets, err = appendSets(sets, filepath.Join(dir, folder, e.Name())); err != nil {
				return nil, fmt.Errorf("read %s: %w", e.Name(), err)
			}
		}
	}
	return sets, nil
}

func appendSets(sets []Set, archive string) ([]Set, error) {
	f, err := os.Open(archive)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	files, err := readArchive(f)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		r, err := splitLabels(files[name])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if path.Dir(name) == "skab" {
			r.Train = skabTrain
		}
		sets = appendRecording(sets, path.Dir(name), r)
	}
	return sets, nil
}

// appendRecording adds a recording to the last set, or to a new one if that has another name.
func appendRecording(sets []Set, name string, r Labelled) []Set {
	if len(sets) == 0 || sets[len(sets)-1].Name != name {
		sets = append(sets, Set{Name: name})
	}
	set := &sets[len(sets)-1]
	set.Recordings = append(set.Recordings, r)
	return sets
}

func splitLabels(r *Recording) (l Labelled, err error) {
	column := slices.Index(r.Sensors, "label")
	if column < 1 {
		return l, fmt.Errorf("expected sensors and then a label, got the columns %q", r.Sensors)
	}
	l = Labelled{Recording: r, Faulty: make([]bool, len(r.Rows))}
	r.Sensors = r.Sensors[:column]
	for i, row := range r.Rows {
		l.Faulty[i], r.Rows[i] = row[column] > 0, row[:column]
	}
	if _, rows, ok := strings.Cut(r.Name, "_train"); ok {
		l.Train, err = strconv.Atoi(rows)
	}
	return l, err
}

// setOfNAB returns the Numenta Anomaly Benchmark with its windows as faults.
func setOfNAB(c *nab.Corpus) Set {
	set := Set{Name: "nab"}
	for _, f := range c.Files {
		r := &Recording{Name: strings.TrimSuffix(path.Base(f.Name), ".csv"), Sensors: []string{"value"}, Times: f.Times}
		for i := range f.Values {
			r.Rows = append(r.Rows, f.Values[i:i+1])
		}
		faulty := make([]bool, len(r.Rows))
		for _, w := range f.Windows {
			for i := w.First; i <= w.Last; i++ {
				faulty[i] = true
			}
		}
		set.Recordings = append(set.Recordings, Labelled{r, faulty, f.Probation()})
	}
	return set
}

// Smallest returns the n shortest recordings as a set.
func (s Set) Smallest(n int) Set {
	list := slices.Clone(s.Recordings)
	slices.SortStableFunc(list, func(a, b Labelled) int { return cmp.Compare(len(a.Rows), len(b.Rows)) })
	return Set{fmt.Sprintf("%s, %d smallest", s.Name, n), list[:min(n, len(list))]}
}
