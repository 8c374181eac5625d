// Package inventory reads what the aws tool prints about the devices of an account: things, certificates, policies and
// groups. It contacts nobody.
//
// Some of these lists do not say what they are about: `aws iot list-thing-principals` prints certificates without their
// thing. Then the file has its name. script.sh, which [Script] has, saves them like that; lists that
// somebody has saved in another way are understood as long as the name is the last thing in that of the file.
//
//	inv, err := inventory.Read("aws-fleet")
//	plan := inv.Plan(false)
//	for _, d := range plan.Devices { ... }
package inventory

import _ "embed"

// Script is a shell script that saves all lists.
//
//go:embed script.sh
var Script string
