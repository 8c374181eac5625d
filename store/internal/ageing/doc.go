// Package ageing lets a store live through two years in a test, and compares its costs at the end with those after six months.
//
// The fleet has a new batch number each day, a device whose text changes in every message, and a device whose clock is ten
// years ahead. One device is replaced each week. SLUICE_AGEING_DEVICES sets the number of devices.
package ageing
