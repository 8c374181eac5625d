// Package seriesfile opens a file of readings for the commands that forecast or model each of its devices. Package datafile either
// requires a device column, as an import must, or merges all devices, as sluice detect does. Here the column is optional.
package seriesfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/sluice-iot/sluice/internal/features/importer/datafile"
	"github.com/sluice-iot/sluice/telemetry"
)

const (
	sources = `device|machine|engine|asset|equipment|unit|meter|station|turbine|pump|tank|host|node|site|room|store|item`
	// sharedTimesMin rules out the hour that repeats when the clocks change, and a few duplicated rows.
	sharedTimesMin = 10
	// keysMax bounds the times and ids that are remembered while a column is examined.
	keysMax = 1 << 20
	// deviceRowsMin rows tell a device from a damaged line.
	deviceRowsMin = 10
)

var (
	certainName  = regexp.MustCompile(`(?i)^(device|(` + sources + `)[ _.-]?(id|name))$`)
	possibleName = regexp.MustCompile(`(?i)^((` + sources + `)([ _.-]?(no|nr|number))?|(.*[ _.-])?id)$`)
)

// Open is datafile.Open with Judge, Spool, Flatten and Unlimited. Unless the options name the device, it is read from a column such as
// device_id, or from one such as unit or id if its values share times. Without such a column, the device is "file".
func Open(opt datafile.Options) (*datafile.File, error) {
	opt.Judge, opt.Spool, opt.Flatten, opt.Unlimited = true, true, true, true
	if opt.Complete || opt.Device != "" || opt.DeviceID != "" {
		return datafile.Open(opt)
	}
	spooled, err := spool(&opt)
	if err != nil {
		return nil, err
	} else if spooled != nil {
		defer spooled.Close()
	}
	open := func(device string) (*datafile.File, error) {
		if opt.Device = device; spooled != nil {
			opt.Stdin = io.NewSectionReader(spooled, 0, 1<<62)
		}
		return datafile.Open(opt)
	}
	merged, err := open("")
	if err != nil {
		return nil, err
	}
	for _, name := range candidates(merged.Format.Columns, &opt) {
		separate, err := open(name)
		if err != nil { // the column is no device id
			continue
		}
		if ok, err := namesDevices(separate, name); ok {
			merged.Close()
			return separate, nil
		} else if separate.Close(); err != nil {
			merged.Close()
			return nil, err
		}
	}
	return merged, nil
}

// namesDevices examines a file that was opened with a column as its device.
func namesDevices(f *datafile.File, column string) (bool, error) {
	if !certainName.MatchString(column) {
		f.Notes = append(f.Notes, fmt.Sprintf("column %s has several values for the same time: it is read as the device id", column))
		return sharesTimes(f), nil
	}
	// One invalid id, such as "Pump 7", does no harm. Several must not be merged.
	var several error
	rows, devices := map[string]int{}, 0 // by error, which quotes the id
	valid := anyRow(f, func(row *datafile.Row) (bool, bool) {
		if errors.Is(row.Err, telemetry.ErrDeviceID) && len(rows) < keysMax {
			if rows[row.Err.Error()]++; rows[row.Err.Error()] == deviceRowsMin {
				devices++
			}
		}
		if devices > 1 {
			several = fmt.Errorf("column %s has several devices, which need valid ids: line %d: %w", column, row.Line, row.Err)
		}
		return usable(row), several != nil
	})
	return valid, several
}

// spool copies an input that can be read only once to a temporary file. It returns nil for any other.
func spool(opt *datafile.Options) (*os.File, error) {
	input := opt.Stdin
	if opt.Path != "-" {
		if info, err := os.Stat(opt.Path); err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeCharDevice) == 0 {
			return nil, nil // datafile reports the error
		}
		pipe, err := os.Open(opt.Path)
		if err != nil {
			return nil, fmt.Errorf("open input: %w", err)
		}
		defer pipe.Close()
		input, opt.Path = pipe, "-"
	}
	f, err := os.CreateTemp("", "sluice-input-")
	if err != nil {
		return nil, fmt.Errorf("spool input: %w", err)
	}
	_ = os.Remove(f.Name()) // it lasts until it is closed
	if _, err := io.Copy(f, input); err != nil {
		f.Close()
		return nil, fmt.Errorf("spool input: %w", err)
	}
	return f, nil
}

// candidates returns the columns that may hold device ids, the certain ones first.
func candidates(columns []datafile.Column, opt *datafile.Options) (names []string) {
	for _, pattern := range []*regexp.Regexp{certainName, possibleName} {
		for _, c := range columns {
			hasRole := strings.HasPrefix(c.Is, "@") && c.Is != datafile.IsSkip
			mapped := slices.ContainsFunc(opt.Map, func(m string) bool { return strings.HasPrefix(m, c.Name+"=") })
			if pattern.MatchString(c.Name) && !hasRole && !mapped && !slices.Contains(opt.Sensors, c.Name) && !slices.Contains(names, c.Name) {
				names = append(names, c.Name)
			}
		}
	}
	return names
}

// anyRow reports whether a row passes a test. An error ends the search; it recurs when the file is read.
func anyRow(f *datafile.File, test func(*datafile.Row) (passes, last bool)) bool {
	rows, err := f.Rows()
	if err != nil {
		return false
	}
	defer rows.Close()
	for row := new(datafile.Row); rows.Next(row) == nil; {
		if passes, last := test(row); passes || last {
			return passes
		}
	}
	return false
}

func usable(row *datafile.Row) bool { return !row.Blank && row.Err == nil && len(row.Values) > 0 }

// sharesTimes reports whether other devices have readings at times of the first. That is not so for a row number or a state.
func sharesTimes(f *datafile.File) bool {
	const ofFirst, ofOthers = 1, 2
	first, shared, times := "", 0, map[int64]int{}
	return anyRow(f, func(row *datafile.Row) (bool, bool) {
		if !usable(row) || !row.Timed {
			return false, usable(row)
		}
		if first == "" {
			first = strings.Clone(row.Device)
		}
		owner, owners := ofOthers, times[row.Time]
		if row.Device == first {
			owner = ofFirst
		}
		if owners == ofFirst+ofOthers-owner {
			shared++
		}
		if owners != 0 || len(times) < keysMax {
			times[row.Time] = owners | owner
		}
		return shared >= sharedTimesMin, false
	})
}
