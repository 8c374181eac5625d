package fleetcheck

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/sluice-iot/sluice/bench/reference"
	"github.com/sluice-iot/sluice/bench/usage"
	"github.com/sluice-iot/sluice/internal/testing/testbin"
	"github.com/sluice-iot/sluice/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(testbin.Run(m.Run)) }

// check is one row of the report. It has either a script or a path.
type check struct {
	name   string
	script string // for bash
	path   string // in the console; $NAME stands for an entry of cluster.ids
	store  string // restricts the check to one store
	want   expectation
}

// setting returns a numeric variable of `make fleet`.
func setting(t *testing.T, name string, fallback int) int {
	value, err := strconv.Atoi(cmp.Or(os.Getenv("FLEET_"+name), strconv.Itoa(fallback)))
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return value
}

func TestReferenceFleet(t *testing.T) {
	testenv.Extended(t)
	devices, seed := setting(t, "DEVICES", 300), setting(t, "SEED", 1)
	if devices < reference.DevicesMin {
		t.Fatalf("DEVICES is %d: use at least %d", devices, reference.DevicesMin)
	}
	stores := []string{"embedded", "postgres"}
	if store := os.Getenv("FLEET_STORE"); slices.Contains(stores, store) {
		stores = []string{store}
	} else if store != "" {
		t.Fatalf("STORE is %q: use one of %v", store, stores)
	}
	fleet := reference.New(devices, uint64(seed))
	checks, withStorm := selectChecks(t, fleet)
	for _, store := range stores {
		t.Run(store, func(t *testing.T) {
			c := startCluster(t, store)
			fmt.Printf("%d devices, seed %d, %s store\n%5s%9s%9s%10s%11s\n", len(fleet), seed, store, "", "Seconds", "CPU", "Peak MiB", "Extra MiB")
			c.load(t, fleet)
			stop := c.startIngest(t, fleet)
			c.prepare(t, fleet)
			c.run(t, check{name: "Ingest alone", script: "sleep 1", want: matches("^$")})
			for _, one := range checks {
				c.run(t, one)
			}
			c.run(t, stop())
			if withStorm {
				c.runStorm(t, fleet)
			}
		})
	}
}

// selectChecks puts the cookbook last, because it deletes readings.
func selectChecks(t *testing.T, f reference.Fleet) (_ []check, withStorm bool) {
	only, err := regexp.Compile(os.Getenv("FLEET_ONLY"))
	if err != nil {
		t.Fatalf("ONLY: %v", err)
	}
	checks := slices.Concat(queryChecks(f), consoleChecks(f), cookbookChecks(t, f))
	checks = slices.DeleteFunc(checks, func(c check) bool { return !only.MatchString(c.name) })
	withStorm = only.MatchString(stormName)
	if len(checks) == 0 && !withStorm {
		t.Fatalf("no check matches %s", only)
	}
	return checks, withStorm
}

func (c *cluster) run(t *testing.T, one check) {
	if one.store != "" && one.store != c.store {
		return
	}
	var out output
	used, err := usage.Measure(c.Nodes(), func() (err error) {
		if one.path != "" {
			out.text, err = c.page(t.Context(), one.path)
		} else {
			out, err = c.shell(t.Context(), one.script)
		}
		return err
	})
	if err == nil {
		err = one.want(out)
	}
	used.CPU += out.cpu
	printRow(one.name, used, err)
	if err != nil {
		t.Errorf("%s\n%s\n%v", one.name, one.script+one.path, err)
	}
}

func printRow(name string, used usage.Usage, err error) {
	verdict := "right"
	if err != nil {
		verdict = "WRONG"
	}
	fmt.Printf("%s%9.2f%9.2f%10d%11d  %s\n", verdict, used.Elapsed.Seconds(), used.CPU.Seconds(), used.Resident.Total>>20, used.Resident.Extra>>20, name)
}
