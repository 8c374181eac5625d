package datafile

import (
	"slices"
	"strings"
)

// Names of columns that are understood without being told, as plainName has them, in the languages that
// exports come in. The first of a list wins.
var (
	timeNames = []string{
		"timestamp", "time", "ts", "unixts", "datetime", "dateandtime", "timestring", "sourcetimestamp", "date", "epoch", "unixtime", "unix", "timeutc", "utctime", "timestamputc", "datetimeutc", "timestampms", "timems", "tsms", "epochms",
		"lastchanged", "createdat", "recordedat", "measuredat", "eventtime", "observedat", "readingtime", "readat", "start", "starttime", "from", "intervalstart", "periodstart", "von", "beginn",
		"zeitstempel", "zeitpunkt", "zeit", "datum", "datumuhrzeit", "datumzeit", "datumtijd", "tijd", "tijdstip", "horodate", "horodatage", "dateheure", "dateetheure", "fecha", "fechahora", "fechayhora", "data", "dataora", "datahora", "czas", "day", "t",
	}
	// endNames are times at which an interval ends; it is stored under its beginning.
	endNames = []string{"end", "endtime", "to", "stop", "until", "intervalend", "periodend", "bis", "ende", "fin", "hasta", "fine", "tot", "enddate"}

	dayNames   = []string{"date", "day", "datum", "tag", "fecha", "data", "dia", "jour", "giorno", "readingdate", "startdate"}
	clockNames = strings.Fields("time timeofday hour hh hr hhmm hrmn hhmmss hourminute hourofday uhrzeit zeit stunde hora heure ora orario tijd uur starttime clock utctime timeutc")

	// Parts of a time that have a column each.
	yearNames     = strings.Fields("year yyyy yy yr jahr annee année ano año anno jaar")
	monthNames    = strings.Fields("month mo mon monat mois mes mese maand mm")
	monthDayNames = strings.Fields("day dd dy da dayofmonth date tag jour dia día giorno dag")
	yearDayNames  = strings.Fields("doy dayofyear yday jday julianday")
	minuteNames   = strings.Fields("minute minutes min mi mn mm minuten minuto minutos minuti minuta minut minuut")
	secondNames   = strings.Fields("second seconds sec ss secs s sekunde sekunden seconde secondes segundo segundos")
	milliNames    = strings.Fields("millitm millisecond milliseconds millisec msec msecs millis ms millisekunde millisekunden")
	microNames    = strings.Fields("microsecond microseconds microsec usec usecs micros us")
	nanoNames     = strings.Fields("nanosecond nanoseconds nanosec nsec nsecs nanos ns")
	// Columns with these names may be measurements. They are part of the time only if they put rows of one time in order.
	vagueHourNames = strings.Fields("h hours hrs std stunden heures horas")
	vaguePartNames = strings.Fields("s secs seconds sekunden secondes segundos ms millis us usec usecs micros microseconds ns nanos nanoseconds")

	// timeWords occur in the names of times, and elapsedWords in those of counts from a start.
	timeWords    = strings.Fields("time timestamp stamp date datetime ts dt epoch unix utc zeit zeitstempel datum fecha tijd yyyymmdd")
	elapsedWords = strings.Fields("s sec secs seconds ms millis us micros ns elapsed uptime ticks")
	// secondaryWords mark the end of an interval or a step of processing, and eventWords something that happened at another time.
	secondaryWords = strings.Fields("end ending ende stop until bis updated modified received inserted ingested ingestion uploaded exported server installed install calibration")
	eventWords     = strings.Fields("sunrise sunset moonrise moonset max min maximum minimum tmx tmn peak duration uptime runtime")

	// zoneNames state the zone of local times. Offsets come first: Open-Meteo applies one to a whole response.
	zoneNames = strings.Fields("utcoffsetseconds utcoffset gmtoffset timezoneoffset tzoffset offsetutc offsetfromutc timezone timezonename timezoneid tzname tzid tz tzcd tzcode timezonecode timezoneabbreviation zeitzone fuseauhoraire zonahoraria")

	deviceNames = []string{"deviceid", "device", "id", "enddeviceidsdeviceid", "resultenddeviceidsdeviceid", "deviceinfodeveui"}
	// rowNames number the rows of a table.
	rowNames = []string{"", "id", "index", "idx", "row", "rowid", "rownumber", "rownum", "line", "lineno", "no", "nr", "num", "#", "unnamed:0", "lfdnr", "recordid", "recordnumber", "rn", "indexlevel0"}

	// identifierNames are numbers that say which thing it is.
	identifierNames = []string{"serial", "serialnumber", "serialno", "sn", "imei", "imsi", "iccid", "mac", "eui", "deveui", "nmi", "mpan", "mprn", "ean", "meternumber", "meterno", "zählernummer", "zählernr", "seriennummer", "postcode", "zip", "plz", "phone"}

	sensorNames = []string{
		"sensor", "sensorname", "field", "metric", "metricname", "entityid", "statisticid", "name", "variable", "parameter", "quantity", "measurand", "channel", "channelname", "tagname", "tag", "signal",
		"signalname", "datapoint", "point", "pointname", "series", "item", "measurement", "measure", "attribute", "property", "key", "type", "sensorid", "messgröße", "messgroesse", "messwertname", "kanal",
		"grandeur", "magnitud", "grandezza", "symbol", "topic", "path", "measurename",
	}
	valueNames = []string{
		"value", "val", "state", "reading", "wert", "messwert", "valeur", "valor", "valore", "waarde", "numericvalue", "valuenumeric", "numvalue", "result", "v",
		"varvalue", "tagvalue", "realvalue", "floatvalue", "doublevalue", "datavalue", "pointvalue", "sensorvalue",
	}
	// alternativeNames hold the value of a row whose value column is empty.
	alternativeNames = strings.Fields("text vvalue stringvalue valuestring textvalue valuetext strvalue intvalue boolvalue")
	// tagNames are what historians and brokers call a series.
	tagNames = strings.Fields("tagname tag varname variablename tagpath tagid tagindex valueid valuename itemid itemname nodeid pointname pointid topic messstelle messpunkt datenpunkt variablenname")
	// sourceWords, alone or with keyWords, name where a row comes from.
	sourceWords = strings.Fields("sensor device tag topic metric variable parameter channel point series station stations stn site room host hostname node mote machine meter asset equipment turbine inverter probe logger")
	// numberedSourceNames are numbered sources that, unlike a room or a meter, do not lend their name to a measurement.
	numberedSourceNames = strings.Fields("node mote pin gpio port slave address addr channel ch chan kanal knoten")
	// placeNames name a source if their values take turns.
	placeNames = strings.Fields("name location place source address addr macaddress locationname uuid ort raum standort")
	keyWords   = strings.Fields("id name no nr number index code key")

	stateWords  = strings.Fields("state status mode alarm event action condition conditions weather step label zustand betriebsart estado état")
	stateValues = strings.Fields("on off run running stop stopped idle standby fault error alarm warning ok normal open closed auto manual heat cool heating cooling charging discharging ein aus auf zu betrieb störung")
	remarkWords = strings.Fields("note notes comment comments remark remarks bemerkung kommentar")

	qualityWords = strings.Fields("quality qual q qc qf qualität qualitaet qualité calidad qualità qualidade kwaliteit kvalitet güte good questionable validity valid status statuscode flag opcquality dataquality qualitycode dataintegrity")
	// ratedWords are things whose quality is itself a measurement.
	ratedWords = strings.Fields("air signal link sleep")
	unitNames  = strings.Fields("unit units uom engunits eu eenheid unità unidade einheit unité unite unidad")
	// fillerWords do not say which sensor a column belongs to.
	fillerWords = strings.Fields("value val data opc ua da code detail tag is of measure measurement abbreviation eng engineering attributes")
	// aggregateNames are figures of a span of time, which stand beside each other in a row.
	aggregateNames = []string{"avg", "average", "mean", "min", "minimum", "max", "maximum", "last", "first", "count", "sum", "median", "stddev"}
	// besideNames describe a value; they are no measurements.
	besideNames = []string{"score", "quality", "unit", "units", "einheit", "unité", "unite", "unidad", "unitofmeasurement", "status", "validity", "qos", "retain", "marker"}
	// influxNames are columns that InfluxDB adds to every table.
	influxNames = []string{"", "result", "table", "_start", "_stop"}
)

// labelNames are columns in which a person marked what is anomalous: to score
// them would be to read the answer.
var labelNames = []string{"label", "labels", "isanomaly", "anomaly", "anomalies", "anomalylabel", "isoutlier", "outlier", "outliers", "changepoint", "ischangepoint",
	"groundtruth", "attack", "isattack", "attacklabel", "normalattack", "fault", "isfault", "abnormal", "isabnormal", "class"}

// labelStems begin words of such names, of columns that hold few different values.
var labelStems = []string{"anomal", "abnormal", "outlier", "attack", "label", "lable", "fault", "failure", "event", "flag"}

// find is the first column that has one of these names, in the order of the names; -1 for none.
func find(columns []string, names []string) int {
	for _, n := range names {
		if i := slices.IndexFunc(columns, func(c string) bool { return c != "" && plainName(c) == n }); i >= 0 {
			return i
		}
	}
	return -1
}
