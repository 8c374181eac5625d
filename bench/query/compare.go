package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	fleetDevices = 100_000
	fleetReports = 60
	scalingMax   = 12 // times the CPU time, for ten times the devices
)

func compareYear(ctx context.Context, opt *options) error {
	d := yearData()
	_, err := compare(ctx, opt, d, yearCases(d))
	return err
}

func compareFleet(ctx context.Context, opt *options) error {
	d := fleetData(cmp.Or(opt.devices, fleetDevices), fleetReports)
	_, err := compare(ctx, opt, d, fleetCases(d))
	return err
}

func measureScaling(ctx context.Context, opt *options) error {
	alone := *opt
	alone.alone = true
	large := fleetData(cmp.Or(opt.devices, fleetDevices), fleetReports)
	small := fleetData(large.devices/10, fleetReports)
	smallCPU, smallErr := compare(ctx, &alone, small, fleetCases(small))
	largeCPU, largeErr := compare(ctx, &alone, large, fleetCases(large))
	failed := verdicts{smallErr, largeErr}
	if len(largeCPU) > 0 {
		fmt.Printf("\nCPU time of %d devices, relative to %d\n", large.devices, small.devices)
	}
	for _, c := range fleetCases(large) {
		if smallCPU[c.name] == 0 || largeCPU[c.name] == 0 {
			continue // not selected, or already reported
		}
		ratio := largeCPU[c.name].Seconds() / smallCPU[c.name].Seconds()
		fmt.Printf("%-50s%16.1f", c.name, ratio)
		var err error
		if ratio > scalingMax {
			err = fmt.Errorf("ten times the devices need %.1f times the CPU time, want at most %d", ratio, scalingMax)
		}
		failed.endRow(c.name, err)
	}
	return errors.Join(failed...)
}

// compare prints a table of the selected cases, and returns Sluice's CPU time by the name of the case.
func compare(ctx context.Context, opt *options, d *dataSet, cases []queryCase) (cpu map[string]time.Duration, err error) {
	cases = slices.DeleteFunc(cases, func(c queryCase) bool { return !opt.only.MatchString(c.name) })
	if len(cases) == 0 {
		return nil, errNoCases
	}
	s, err := start(ctx, opt, d, 1, !opt.alone)
	defer func() { err = errors.Join(err, s.stop()) }()
	if err != nil || opt.prepare {
		return nil, err
	}
	fmt.Printf("\n%d devices, %d readings\n%-50s%16s%16s%16s\n", d.devices, d.readings(),
		fmt.Sprint("CPU seconds, median of ", opt.rounds), systemNames[sluice], systemNames[victoria], systemNames[duck])
	cpu = map[string]time.Duration{}
	var failed verdicts
	for _, c := range cases {
		if opt.alone {
			clear(c.queries[victoria:])
		}
		medians, err := c.measure(ctx, s, opt.rounds)
		cpu[c.name] = medians[sluice]
		c.report(medians)
		failed.endRow(d.name()+": "+c.name, err)
	}
	failed = append(failed, s.profile(ctx, func() error {
		_, _, err := cases[len(cases)-1].queries[sluice].run(ctx, s)
		return err
	}))
	return cpu, errors.Join(failed...)
}

// report prints the figures of a row.
func (c *queryCase) report(medians [len(systemNames)]time.Duration) {
	fmt.Printf("%-50s", c.name)
	for _, m := range medians {
		if m == 0 {
			fmt.Printf("%16s", "-")
			continue
		}
		fmt.Printf("%16.3f", m.Seconds())
	}
}

// measure returns the median of each system.
func (c *queryCase) measure(ctx context.Context, s *systems, rounds int) (medians [len(systemNames)]time.Duration, err error) {
	if err := c.verify(ctx, s); err != nil {
		return medians, err
	}
	var times [len(systemNames)][]time.Duration
	for range rounds {
		for i, q := range c.queries {
			if q.run == nil {
				continue
			}
			_, cpu, err := q.run(ctx, s)
			if err != nil {
				return medians, fmt.Errorf("%s: %w", systemNames[i], err)
			}
			times[i] = append(times[i], cpu)
		}
	}
	for i, list := range times {
		if slices.Sort(list); len(list) > 0 {
			medians[i] = list[len(list)/2]
		}
	}
	return medians, nil
}

// verify compares the answers. It also fills the page cache.
func (c *queryCase) verify(ctx context.Context, s *systems) error {
	var digests [len(systemNames)]digest
	for i, q := range c.queries {
		if q.run == nil {
			continue
		}
		answer, _, err := q.run(ctx, s)
		if err != nil {
			return fmt.Errorf("%s: %w", systemNames[i], err)
		}
		if digests[i], err = q.digest(answer); err != nil {
			return fmt.Errorf("read the answer of %s: %w", systemNames[i], err)
		}
		if !digests[i].agrees(digests[sluice]) {
			return fmt.Errorf("%s returned %+v, Sluice %+v", systemNames[i], digests[i], digests[sluice])
		}
	}
	return nil
}
