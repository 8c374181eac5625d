package anomaly

// tuning has the constants that were chosen on recordings; `make tune-detector` varies them. Margins and steps are differences
// of magnitudes, shares are in 1/256, and rates in 1/4096 per reading.
type tuning struct {
	// A signal alerts when it exceeds its record by overRecord, or its usual peak by overUsual.
	overRecord, overUsual [signals]int

	// Both margins grow with the scatter of the peaks, with each doubling of the sensors, and for a young series.
	recordScatter, usualScatter int
	recordSensors, usualSensors int
	recordYoung, usualYoung     int
	wanderYoung                 int // for each octave by which a young series wanders further than it steps

	// Lower bounds of the usual peaks.
	sideBelowOther, meanBelowJitter, meanBelowDeviation, noiseBelowDeviation int
	meanBelowGrain                                                           int

	periodReadings             int // of a mature series, at least
	rise, fall                 int // shares by which the usual peak follows that of a period
	riseMax, fallMax, fallIdle int // steps
	fallYoung, riseWarm        int // shares
	recordFall                 int // share
	scatterFirst               int

	// The share of an excursion that is learned is a half at learnYoung readings of history, or learnSoon since the previous one.
	learnYoung, learnSoon    int
	learnFrequent            int // share, if the previous one was within the last hours
	briefSoon, briefFrequent int // replace learnSoon and learnFrequent for a brief excursion
	learnMost, recordMost    int // steps
	reach                    int // margin over the usual peak at which readings are clipped for learning

	localRate, shortRate, spreadRate int

	hold, holdTime      int // margin of a lasting fault, and the rate of its time limit
	barReadings, habit  int // see Incident
	peakReadings, novel int // see Incident.severity and Detector.compare

	sustainOver, sustainBrief, sustainSensors int // margins over the sustained level: the least, for few readings, for many sensors
	sustainWander, sustainScatter             int // shares by which they grow
	erraticAbove, sustainErratic              int // scatter from which they grow by a further share
	sustainRise, sustainFall                  int // steps of that level in depthUnit: for a reading above it, and for a period

	tailMargin, burstMargin, restMargin int // see Detector.shapeMargin
	spikeMargin, firstDay, sparseRelief int // see margins.go
	fallDays                            int // length of a period from which the usual peak falls at its full pace
	gradualHabit                        int // share by which recent alerts raise the bar further for an excursion without a jump
	learnStep                           int // of the usual peak, for any excursion
	dailySlack                          int // minutes by which a daily event may be off

	holdHours, driftHours     int // for which the smallest lasting fault and the smallest drift stay open
	large                     int // margin over the usual range from which a lasting fault is critical
	targetBar, targetHabit    int // see Detector.bar
	patienceGap               int // see merger.slowPatience
	slowHabit                 int // share of the magnitude of recent alerts that the margins of slow faults grow by
	driftWander, misfitMargin int // shares: see window.judge
	stillCoarse               int // windows: see window.stillMargin
	slowCaution, slowBar      int // shares: of the margins of slow faults, and of the bar that they grow by

	disabled uint16 // signals
}

var tuned = tuning{
	overRecord:    [signals]int{74, 211, 211, 38, 75, 87, 210},
	overUsual:     [signals]int{155, 274, 274, 340, 280, 343, 311},
	recordScatter: 32, usualScatter: 184, recordSensors: 52, usualSensors: 84,
	recordYoung: 356, usualYoung: 294, wanderYoung: 72,
	sideBelowOther: 146, meanBelowJitter: 36, meanBelowDeviation: 158, meanBelowGrain: 650, noiseBelowDeviation: 343,
	periodReadings: 866, rise: 107, fall: 85, riseMax: 90, fallMax: 159, fallIdle: 18,
	fallYoung: 63, riseWarm: 66, recordFall: 3, scatterFirst: 91,
	learnYoung: 260, learnSoon: 130, learnFrequent: 45, learnMost: 407, recordMost: 440, reach: 543,
	localRate: 2278, shortRate: 164, spreadRate: 242,
	hold: 282, holdTime: 8, barReadings: 536, habit: 28, peakReadings: 300, novel: 225,
	sustainWander: 256, sustainScatter: 512, sustainOver: 180, sustainBrief: 200, sustainSensors: 10, sustainRise: 2, sustainFall: 6,
	tailMargin: 11, burstMargin: 48, restMargin: 200, learnStep: 16, dailySlack: 30,
	briefSoon: 8, briefFrequent: 10, erraticAbove: 115, sustainErratic: 1536,
	spikeMargin: 100, firstDay: 200, sparseRelief: 30, fallDays: 3, gradualHabit: 512,
	holdHours: 8, driftHours: 24, large: 800, targetBar: 110, targetHabit: 130, slowCaution: 269, slowBar: 190,
	patienceGap: 14, slowHabit: 80, driftWander: 30, misfitMargin: 330, stillCoarse: 16,
}

// tuned19 must not change, because replicas at feature level 19 compute with it.
var tuned19 = tuning{
	overRecord:    [signals]int{92, 182, 182, 65, 96, 83, 176},
	overUsual:     [signals]int{136, 204, 204, 239, 386, 266, 304},
	recordScatter: 22, usualScatter: 228, recordSensors: 52, usualSensors: 84,
	recordYoung: 372, usualYoung: 263, wanderYoung: 71,
	sideBelowOther: 122, meanBelowJitter: 36, meanBelowDeviation: 175, meanBelowGrain: 650, noiseBelowDeviation: 279,
	periodReadings: 722, rise: 89, fall: 99, riseMax: 65, fallMax: 85, fallIdle: 35,
	fallYoung: 92, riseWarm: 66, recordFall: 12, scatterFirst: 91,
	learnYoung: 135, learnSoon: 56, learnFrequent: 80, learnMost: 407, recordMost: 383, reach: 543,
	localRate: 2171, shortRate: 164, spreadRate: 242,
	hold: 282, holdTime: 8, barReadings: 536, habit: 15, peakReadings: 80, novel: 200,
	learnStep: 12,
}

func rate(r int) float64 { return mul(float64(r), 1.0/4096) }
