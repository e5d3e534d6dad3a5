# Prints each rejected request of an audit log once: jq -cnRf examples/rejected.jq audit.log
# If /mutate has found mistakes, and /validate has no record of that request, the CRD has rejected it.
def seconds: (.time[:19] + "Z" | fromdate) + ("0" + .time[19:-1] | tonumber);
def request: [.operation, .subresource, .dryRun, .user.name, .object.namespace,
  (select(.operation != "CREATE" or (.manifest.metadata.generateName? // false | not)) | .object.name), ([.violations[]?.rule] | unique)];
def without_partner_of($time):
  del(.[to_entries | map(.value |= seconds - $time | select(-35 <= .value and .value <= 5))
    | min_by(.value | fabs) | .key // empty]);

[inputs | fromjson? | objects | select(.stage and .object and .decision != "allowed")]
| [group_by(request)[]
  | map(select(.decision == "rejected"))[],
    (reduce (.[] | select(.decision != "found") | seconds) as $time
      (map(select(.decision == "found")); without_partner_of($time))
    | .[] | select(.provisional | not))]
| sort_by(.time)[]
