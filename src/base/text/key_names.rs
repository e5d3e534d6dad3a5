//! Tells from the name of a key whether its value is a credential.

/// Whether a key says that its value is a credential.
pub(crate) fn names_credential(key: &str) -> bool {
    const WORDS: [&str; 10] = [
        "pass",
        "pwd",
        "token",
        "secret",
        "credential",
        "apikey",
        "accesskey",
        "privatekey",
        "encryptionkey",
        "signingkey",
    ];

    let mut key = key.to_ascii_lowercase();
    key.retain(|character| character.is_ascii_alphanumeric());
    WORDS.iter().any(|word| key.contains(word))
}

/// Whether the key of a password in a Secret reads like `root-password`. People mistake that field
/// for the password itself, and most passwords are valid keys.
pub(crate) fn reads_like_password_key(key: &str) -> bool {
    names_credential(key) && !key.contains(|character: char| character.is_ascii_digit())
}
