//go:build testclock || mutations

package main

import "github.com/sluice-iot/sluice/internal/lib/clock"

func init() { clock.FollowFile() }
