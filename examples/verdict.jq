# Prints an answer of the admission server for people: curl … | jq -Rrf examples/verdict.jq
# The answer to a body that is no AdmissionReview is plain text, and stays as it is.
(try fromjson catch null | .response) as $response
| if $response == null then . else
    $response
    | "allowed: \(.allowed)",
      (.status // empty | .details.causes // [{message}] | .[] | "", .field // empty, .message),
      (.patch // empty | @base64d),
      (.warnings[]? | "", "Warning: \(.)")
  end
