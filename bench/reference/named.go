package reference

import "fmt"

// The inventor and the gateway each exceed the 4,096 series for which a device has a latest value.
const (
	InventedNames = 5000
	Trucks        = 2500 // with two series each, and half of them in each of the fleets north and south
)

// cookbookDevices report every ten minutes. Their values are simple enough to check without a program.
func cookbookDevices() (f Fleet) {
	add := func(id, site string, readings func(n int) []Reading) {
		d := &Device{ID: id, Model: "example", Site: site, Imported: true}
		for n := range 288 {
			if list := readings(n); list != nil {
				d.report(Start+int64(n)*10*Minute, list...)
			}
		}
		f = append(f, d)
	}
	add("freezer-1", "berlin", func(n int) []Reading { // warm from 10:00 to 11:00
		return []Reading{number("temperature", choose(n/6 == 10, -8.0, -20))}
	})
	add("freezer-2", "berlin", func(int) []Reading { return []Reading{number("temperature", -18)} })
	add("freezer-3", "paris", func(n int) []Reading { return []Reading{number("temperature", choose(n == 150, 85.0, -22))} })
	add("meter-main", "berlin", func(n int) []Reading { // restarts from 0 on the second day
		return []Reading{number("power", 5), number("kwh", float64((n+1000)%1200)/4)}
	})
	add("meter-tenant", "berlin", func(int) []Reading { return []Reading{number("power", 1.5)} })
	add("door-1", "paris", func(n int) []Reading { return []Reading{boolean("open", n/3 == 4)} })
	add("tank-1", "paris", func(n int) []Reading { // silent from 12:00 to 13:00
		return choose(n/6 == 12, nil, []Reading{number("level", 100-float64(n)/4)})
	})
	add("pump-1", "paris", func(n int) []Reading { // runs from 6:00, and is silent from 8:00 to 20:00
		return choose(n >= 48 && n < 120, nil, []Reading{boolean("running", n >= 36 && n < 48)})
	})
	return f
}

func choose[T any](condition bool, yes, no T) T {
	if condition {
		return yes
	}
	return no
}

// flapper switches, and crosses the threshold of the cookbook's rule, every 30 seconds.
func flapper() *Device {
	d := &Device{ID: "flapper", Model: "prototype", Site: "oslo"}
	for n := range int64(2 * Day / 30) {
		d.report(Start+30*n, boolean("running", n%2 == 0), number("temperature", choose(n%2 == 0, -14.0, -18)))
	}
	return d
}

// inventor puts a sequence number into its sensor's name. Its only regular sensor appears after all those names.
func inventor() *Device {
	d := &Device{ID: "inventor", Model: "prototype", Site: "riga"}
	for n := range int64(InventedNames) {
		d.report(Start+10*n, number(fmt.Sprint("probe_", n), 1))
	}
	d.report(Start+23*Hour, number("temperature", -30))
	return d
}

// gateway reports for many trucks, which only tags distinguish.
func gateway() *Device {
	d := &Device{ID: "gateway"}
	for n := range Trucks {
		d.report(Start+23*Hour, number("fuel", 40), number("speed", float64(n%90)))
		d.History[n].Tags = fmt.Sprintf("fleet=%s,truck=t%d", choose(n%2 == 0, "north", "south"), n)
	}
	return d
}
