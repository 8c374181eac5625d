// Package nab keeps an import path of release 4e0a2cd working.
//
// Deprecated: use [github.com/sluice-iot/sluice/bench/nab].
package nab

import (
	"io"

	"github.com/sluice-iot/sluice/bench/nab"
)

type (
	// Corpus is [nab.Corpus].
	Corpus = nab.Corpus
	// File is [nab.File].
	File = nab.File
	// Line is [nab.Line].
	Line = nab.Line
	// Profile is [nab.Profile].
	Profile = nab.Profile
	// Report is [nab.Report].
	Report = nab.Report
	// Result is [nab.Result].
	Result = nab.Result
	// Sheet is [nab.Sheet].
	Sheet = nab.Sheet
	// Source is [nab.Source].
	Source = nab.Source
	// Window is [nab.Window].
	Window = nab.Window
)

// Variables of bench/nab.
var (
	RewardLowFalseNeg = nab.RewardLowFalseNeg
	RewardLowFalsePos = nab.RewardLowFalsePos
	Standard          = nab.Standard
)

// Load calls [nab.Load].
func Load(src Source) (*Corpus, error) { return nab.Load(src) }

// OpenDir calls [nab.OpenDir].
func OpenDir(dir string) (Source, error) { return nab.OpenDir(dir) }

// OpenPublished calls [nab.OpenPublished].
func OpenPublished(dir string) (Source, error) { return nab.OpenPublished(dir) }

// Profiles calls [nab.Profiles].
func Profiles() []Profile { return nab.Profiles() }

// ReadTar calls [nab.ReadTar].
func ReadTar(r io.Reader) (Source, error) { return nab.ReadTar(r) }

// Run calls [nab.Run].
func Run(dir string) (*Report, error) { return nab.Run(dir) }
