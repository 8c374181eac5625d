// Package actions keeps an import path of release 0e649e7 working.
//
// Deprecated: use [github.com/sluice-iot/sluice/device/firmware/actions].
package actions

import (
	"github.com/sluice-iot/sluice/device/firmware/actions"
)

type (
	// Controller is [actions.Controller].
	Controller = actions.Controller
	// State is [actions.State].
	State = actions.State
)

// Constants of the moved package.
const (
	Kind = actions.Kind
)

// Open calls [actions.Open].
func Open(id, job string, number int) []byte { return actions.Open(id, job, number) }

// Close calls [actions.Close].
func Close(id, job string, number int) []byte { return actions.Close(id, job, number) }

// Described calls [actions.Described].
func Described(id string) []byte { return actions.Described(id) }

// Read calls [actions.Read].
func Read(response []byte) (Controller, error) { return actions.Read(response) }

// New calls [actions.New].
func New() *State { return actions.New() }
