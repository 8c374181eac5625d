//go:build !linux

package main

import "errors"

func recordMachine() (*recording, error) {
	return nil, errors.New("recording this machine requires Linux: pass -recording FILE")
}
